#include "config/yaml_tree.h"

#include "base/err.h"
#include "base/utf8.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <yaml.h>

#define MAX_DEPTH 16
#define MAX_NODES 250000

struct tree_builder {
    struct tree *tree;
    const char *name;
    struct conf_errors *errors;
    struct {
        struct node *node, **tail;
    } open[MAX_DEPTH];
    size_t depth, n_nodes;
    struct {
        char *name;
        const struct node *node;
    } anchors[TREE_MAX_ANCHORS];
    size_t n_anchors;
    unsigned n_documents;
    int result;
};

static void stop(struct tree_builder *b, const yaml_mark_t *at, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Ends the reading. */
static void stop(struct tree_builder *b, const yaml_mark_t *at, const char *fmt, ...)
{
    struct tree *t = b->tree;
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(t->problem, sizeof t->problem, fmt, ap);
    va_end(ap);
    t->line = (unsigned)at->line + 1;
    t->column = (unsigned)at->column + 1;
    t->cut = true;
    if (b->result == 0)
        b->result = ERR_CONFIG;
}

/* Reports an error, and the reading goes on. */
static void refuse(struct tree_builder *b, const yaml_mark_t *at, const char *before,
                   const yaml_char_t *word, const char *after)
{
    b->result = conf_errors_add(b->errors, ERR_CONFIG, "%s:%zu:%zu: %s%.100s%s", b->name,
                                at->line + 1, at->column + 1, before, (const char *)word, after);
}

/* Appends a node to the open collection. A scalar's text lives behind its node. NULL ends the reading. */
static struct node *add_node(struct tree_builder *b, const yaml_event_t *e, enum node_kind kind,
                             size_t text_bytes)
{
    if (++b->n_nodes > MAX_NODES) {
        stop(b, &e->start_mark, "more than %d keys and values", MAX_NODES);
        return NULL;
    }
    struct node *n = calloc(1, sizeof *n + text_bytes);
    if (n == NULL) {
        b->result = ERR_NOMEM;
        return NULL;
    }
    n->kind = kind;
    n->line = (unsigned)e->start_mark.line + 1;
    n->column = (unsigned)e->start_mark.column + 1;
    n->older = b->tree->newest;
    b->tree->newest = n;
    if (b->depth == 0) {
        b->tree->root = n;
    } else {
        *b->open[b->depth - 1].tail = n;
        b->open[b->depth - 1].tail = &n->next;
    }
    return n;
}

static bool tag_is(const yaml_char_t *tag, const char *standard)
{
    return tag != NULL && strcmp((const char *)tag, standard) == 0;
}

/* An option's row decides its type, so the standard tags change nothing. Any other tag asks for something
 * that this reader cannot do. */
static void check_tag(struct tree_builder *b, const yaml_event_t *e, const yaml_char_t *tag)
{
    static const char *const known[] = {YAML_STR_TAG,  YAML_INT_TAG, YAML_FLOAT_TAG,
                                        YAML_BOOL_TAG, YAML_SEQ_TAG, YAML_MAP_TAG};
    bool fine = tag == NULL;
    for (size_t i = 0; !fine && i < ARRAY_SIZE(known); i++)
        fine = tag_is(tag, known[i]);
    if (!fine)
        refuse(b, &e->start_mark, "tags (", tag, ") are not used here");
}

static void add_anchor(struct tree_builder *b, const yaml_event_t *e, const yaml_char_t *anchor,
                       const struct node *n)
{
    if (anchor == NULL)
        return;
    if (b->n_anchors == TREE_MAX_ANCHORS) {
        stop(b, &e->start_mark, "more than %d anchors", TREE_MAX_ANCHORS);
        return;
    }
    b->anchors[b->n_anchors].name = strdup((const char *)anchor);
    b->anchors[b->n_anchors].node = n;
    if (b->anchors[b->n_anchors].name == NULL)
        b->result = ERR_NOMEM;
    else
        b->n_anchors++;
}

static void on_scalar(struct tree_builder *b, const yaml_event_t *e)
{
    size_t length = e->data.scalar.length;
    check_tag(b, e, e->data.scalar.tag);
    struct node *n = add_node(b, e, NODE_SCALAR, length + 1);
    if (n == NULL)
        return;
    bool quoted =
        e->data.scalar.style != YAML_PLAIN_SCALAR_STYLE || tag_is(e->data.scalar.tag, YAML_STR_TAG);
    n->scalar = (struct conf_scalar){memcpy(n + 1, e->data.scalar.value, length), length, quoted};
    add_anchor(b, e, e->data.scalar.anchor, n);
}

static void on_start(struct tree_builder *b, const yaml_event_t *e, enum node_kind kind,
                     const yaml_char_t *anchor, const yaml_char_t *tag)
{
    if (b->depth == MAX_DEPTH) {
        stop(b, &e->start_mark, "nested too deeply");
        return;
    }
    check_tag(b, e, tag);
    struct node *n = add_node(b, e, kind, 0);
    if (n == NULL)
        return;
    n->unfinished = true;
    b->open[b->depth].node = n;
    b->open[b->depth++].tail = &n->first;
    add_anchor(b, e, anchor, n);
}

/* The latest anchor of a name counts. */
static void on_alias(struct tree_builder *b, const yaml_event_t *e)
{
    const yaml_char_t *name = e->data.alias.anchor;
    struct node *n = add_node(b, e, NODE_ALIAS, 0);
    if (n == NULL)
        return;
    size_t i = b->n_anchors;
    while (i > 0 && strcmp(b->anchors[i - 1].name, (const char *)name) != 0)
        i--;
    if (i == 0)
        refuse(b, &e->start_mark, "the alias *", name,
               " has no anchor before it; a text that begins with * needs quotes");
    else if (b->anchors[i - 1].node->unfinished)
        refuse(b, &e->start_mark, "the alias *", name, " is inside its own anchor");
    else
        n->target = b->anchors[i - 1].node;
}

static void on_event(struct tree_builder *b, const yaml_event_t *e)
{
    switch (e->type) {
    case YAML_SCALAR_EVENT: on_scalar(b, e); break;
    case YAML_ALIAS_EVENT: on_alias(b, e); break;
    case YAML_SEQUENCE_START_EVENT:
        on_start(b, e, NODE_LIST, e->data.sequence_start.anchor, e->data.sequence_start.tag);
        break;
    case YAML_MAPPING_START_EVENT:
        on_start(b, e, NODE_MAPPING, e->data.mapping_start.anchor, e->data.mapping_start.tag);
        break;
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT:
        if (b->depth > 0)
            b->open[--b->depth].node->unfinished = false;
        break;
    case YAML_DOCUMENT_START_EVENT:
        if (++b->n_documents == 2)
            stop(b, &e->start_mark, "a second document starts here; expected only one");
        break;
    default: break;
    }
}

/* libyaml's marks count characters, not bytes. */
static char character_at(const char *text, size_t n, size_t index)
{
    size_t i = 0;
    for (; i < n && index > 0; index--)
        i += utf8_bytes(text + i, n - i);
    return i < n ? text[i] : '\0';
}

static void on_syntax_error(struct tree_builder *b, const yaml_parser_t *p, const char *text,
                            size_t n)
{
    if (p->error == YAML_MEMORY_ERROR) {
        b->result = ERR_NOMEM;
        return;
    }
    const char *hint = "";
    if (character_at(text, n, p->problem_mark.index) == '\t')
        hint = " (a tab; indent with spaces)";
    else if (p->context != NULL && character_at(text, n, p->context_mark.index) == '*')
        hint = " (a text that begins with * needs quotes)";
    else if (character_at(text, n, p->problem_mark.index) == '`')
        hint = " (a backtick; remove the fence of a Markdown code block)";
    else if (memmem(text, n, ":\xc2\xa0", 3) != NULL)
        hint = " (the file has a no-break space after a colon; use a plain space)";
    stop(b, &p->problem_mark, "not valid YAML: %s%s",
         p->problem != NULL ? p->problem : "unreadable", hint);
}

static bool is_forbidden(uint32_t cp)
{
    return cp != '\t' && cp != '\n' && cp != '\r' &&
           (cp < 0x20 || (cp >= 0x7f && cp < 0xa0 && cp != 0x85) || cp == 0xfffe || cp == 0xffff ||
            cp == 0xfeff);
}

/* Finds the first byte that YAML cannot hold, for which libyaml would name no line. It also refuses %TAG,
 * because libyaml compares each such line with all earlier ones before it returns an event. */
static void check_bytes(struct tree_builder *b, const char *text, size_t n)
{
    yaml_mark_t at = {0};
    bool starts_line = true;
    for (size_t i = 0, length; i < n && !b->tree->cut; i += length) {
        length = utf8_bytes(text + i, n - i);
        uint32_t cp = length > 0 ? utf8_value(text + i, length) : 0;
        if (length == 0)
            stop(b, &at, "not UTF-8 (byte 0x%02x)", (unsigned char)text[i]);
        else if (cp == 0)
            stop(b, &at, "a NUL byte");
        else if (is_forbidden(cp))
            stop(b, &at, "a control character (U+%04X)", (unsigned)cp);
        else if (starts_line && n - i >= 4 && memcmp(text + i, "%TAG", 4) == 0)
            stop(b, &at, "%%TAG directives are not used here");
        starts_line = cp == '\n' || cp == '\r' || cp == 0x85 || cp == 0x2028 || cp == 0x2029;
        at.line += cp == '\n';
        at.column = cp == '\n' ? 0 : at.column + 1;
    }
}

static void read_events(struct tree_builder *b, const char *text, size_t n)
{
    yaml_parser_t p;
    if (!yaml_parser_initialize(&p)) {
        b->result = ERR_NOMEM;
        return;
    }
    yaml_parser_set_encoding(&p, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&p, (const unsigned char *)text, n);
    for (bool more = true; more && !b->tree->cut && b->result != ERR_NOMEM;) {
        yaml_event_t e;
        if (!yaml_parser_parse(&p, &e)) {
            on_syntax_error(b, &p, text, n);
            break;
        }
        on_event(b, &e);
        more = e.type != YAML_STREAM_END_EVENT;
        yaml_event_delete(&e);
    }
    yaml_parser_delete(&p);
}

int tree_read(struct tree *t, const char *name, const char *text, size_t n,
              struct conf_errors *errors)
{
    static const char byte_order_mark[] = "\xef\xbb\xbf";
    struct tree_builder b = {.tree = t, .name = name, .errors = errors};
    size_t skip = n >= 3 && memcmp(text, byte_order_mark, 3) == 0 ? 3 : 0;
    *t = (struct tree){0};
    check_bytes(&b, text + skip, n - skip);
    if (!t->cut)
        read_events(&b, text + skip, n - skip);
    for (size_t i = 0; i < b.n_anchors; i++)
        free(b.anchors[i].name);
    return b.result;
}

void tree_fini(struct tree *t)
{
    while (t->newest != NULL) {
        struct node *n = t->newest;
        t->newest = n->older;
        free(n);
    }
    t->root = NULL;
}
