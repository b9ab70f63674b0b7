#include "io/amqp/loss.h"

#include "base/compiler.h"
#include "base/num.h"

#include <stdio.h>
#include <string.h>

const char *loss_name(enum loss_kind kind)
{
    static const char *const names[] = {
#define LOSS_TEXT(name, text) text,
        LOSS_MAP(LOSS_TEXT)
#undef LOSS_TEXT
    };
    return (size_t)kind < ARRAY_SIZE(names) ? names[kind] : "unknown loss";
}

void loss_format(const struct loss *why, char *out, unsigned size)
{
    const char *colon = why->text[0] != '\0' ? ": " : "";
    if (why->code != 0)
        snprintf(out, size, "%s (%u)%s%s", loss_name(why->kind), why->code, colon, why->text);
    else
        snprintf(out, size, "%s%s%s", loss_name(why->kind), colon, why->text);
}

bool loss_is_refusal(const struct loss *why)
{
    return why->kind == LOSS_ACCESS || (why->kind == LOSS_CHANNEL && why->code == 403);
}

bool loss_blames_message(const struct loss *why)
{
    return why->kind == LOSS_CONNECTION && why->code >= 501 && why->code != 530;
}

bool loss_says_away(const struct loss *why)
{
    static const char *const words[] = {
        "home node '",
        "process is stopped by supervisor",
        "has crashed and failed to restart",
        "failed to perform operation on",
    };
    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (why->code == 404 && strstr(why->text, words[i]) != NULL)
            return true;
    return false;
}

static uint64_t number_between(const char *text, const char *before, const char *after)
{
    const char *at = strstr(text, before);
    uint64_t number;
    if (at == NULL)
        return 0;
    at += strlen(before);
    size_t n = strspn(at, "0123456789");
    bool is_whole = strncmp(at + n, after, strlen(after)) == 0;
    return is_whole && num_parse_u64(at, n, &number) == 0 ? number : 0;
}

#define TIMEOUT_WORDS "Timeout value used: "

bool loss_is_timeout(const struct loss *why)
{
    return why->code == 406 && strstr(why->text, TIMEOUT_WORDS) != NULL;
}

/* RabbitMQ 4.3 names a timeout of -1 ms in its error. But it enforces the real one on time, so the age of the oldest
 * delivery gives it. */
uint64_t loss_timeout_ms(const struct loss *why)
{
    if (!loss_is_timeout(why))
        return 0;
    return strstr(why->text, TIMEOUT_WORDS "-1 ms") != NULL
               ? (uint64_t)(why->unacked_for / MONO_MS)
               : number_between(why->text, TIMEOUT_WORDS, " ms");
}

uint64_t loss_consumer_quota(const struct loss *why)
{
    return number_between(why->text, "reached maximum (", ") of consumers per channel");
}

bool loss_says_missing(const struct loss *why)
{
    return why->code == 404 && strstr(why->text, "- no queue '") != NULL;
}
