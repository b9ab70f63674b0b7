#include "lab/loadgen/kernels.h"

#include "base/err.h"
#include "base/num.h"
#include "io/os/clock.h"
#include "lab/trace/mt64.h"

#include <math.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zlib.h>

/* ---- an e-mail: a table of articles, and its hash ---- */

static uint64_t fnv1a(const char *p, size_t n)
{
    uint64_t h = UINT64_C(0xcbf29ce484222325);
    for (size_t i = 0; i < n; i++)
        h = (h ^ (unsigned char)p[i]) * UINT64_C(0x100000001b3);
    return h;
}

static int render(uint32_t kib, uint64_t seed, uint64_t *sum)
{
    enum { ROW = 128 };
    size_t size = (size_t)kib * 1024, n = 0;
    char *body = malloc(size + ROW);
    if (body == NULL)
        return ERR_NOMEM;
    for (uint64_t row = 0; n < size; row++) {
        uint64_t id = mt64_mix(seed + row);
        n += (size_t)snprintf(body + n, ROW,
                              "<tr><td>%llu</td><td>%u</td><td>%u.%02u EUR</td></tr>\n",
                              (unsigned long long)id, (unsigned)(id % 9 + 1),
                              (unsigned)(id >> 8 & 0xff), (unsigned)(id % 100));
    }
    *sum = fnv1a(body, n);
    free(body);
    return 0;
}

/* ---- an invoice: twelve lines of a page for each item, compressed as well as it goes ---- */

static int write_invoice(uint32_t items, uint64_t seed, uint64_t *sum)
{
    enum { LINES = 12, LINE = 96 };
    size_t n = 0;
    char *page = malloc((size_t)items * LINES * LINE + 1);
    if (page == NULL)
        return ERR_NOMEM;
    for (uint32_t i = 0; i < items * LINES; i++) {
        uint64_t x = mt64_mix(seed + i);
        n += (size_t)snprintf(page + n, LINE, "BT /F%u 9 Tf %u %u Td (%08x article %u: %u) Tj ET\n",
                              i % 3 + 1, 40 + i % LINES * 30, 800 - i % 60 * 12, (unsigned)x,
                              i / LINES, (unsigned)(x >> 40));
    }
    uLongf packed = compressBound(n);
    unsigned char *out = malloc(packed);
    int code =
        out != NULL ? compress2(out, &packed, (const unsigned char *)page, n, 9) : Z_MEM_ERROR;
    if (code == Z_OK)
        *sum = fnv1a((const char *)out, packed);
    free(out);
    free(page);
    return code == Z_OK ? 0 : ERR_NOMEM;
}

/* ---- an image to a quarter of its width and height, in linear light ---- */

enum { SHRINK = 4, COLOURS = 3 };
#define GAMMA 2.2

static uint64_t shrink(const unsigned char *from, size_t width, size_t height)
{
    float linear[256];
    uint64_t sum = 0;
    for (int i = 0; i < 256; i++)
        linear[i] = (float)pow(i / 255.0, GAMMA);
    for (size_t y = 0; y + SHRINK <= height; y += SHRINK)
        for (size_t at = 0; at < width / SHRINK * COLOURS; at++) {
            size_t x = at / COLOURS * SHRINK;
            float light = 0;
            for (size_t i = 0; i < (size_t)SHRINK * SHRINK; i++)
                light += linear[from[((y + i / SHRINK) * width + x + i % SHRINK) * COLOURS +
                                     at % COLOURS]];
            double byte = 255 * pow((double)light / (double)(SHRINK * SHRINK), 1 / GAMMA);
            sum = sum * 31 + (uint64_t)byte;
        }
    return sum;
}

static int resize(uint32_t pixels, uint64_t seed, uint64_t *sum)
{
    size_t width = (size_t)fmax(64, sqrt(4.0 / 3 * pixels));
    size_t height = (size_t)fmax(48, floor((double)pixels / (double)width));
    size_t n = width * height * COLOURS;
    unsigned char *image = malloc(n);
    if (image == NULL)
        return ERR_NOMEM;
    uint64_t x = seed | 1;
    for (size_t i = 0; i < n; i += COLOURS) { /* a pixel from each draw of xorshift64 */
        x ^= x << 13;
        x ^= x >> 7;
        x ^= x << 17;
        for (size_t c = 0; c < COLOURS; c++)
            image[i + c] = (unsigned char)(x >> 8 * c);
    }
    *sum = shrink(image, width, height);
    free(image);
    return 0;
}

/* ---- an index: how often each word occurs, in an ordered tree ---- */

struct word {
    uint32_t word, count;
};

static int by_word(const void *a, const void *b)
{
    const struct word *x = a, *y = b;
    return (x->word > y->word) - (x->word < y->word);
}

static void forget(void *word)
{
    (void)word; /* they lie in one array */
}

static int reindex(uint32_t words, uint64_t seed, uint64_t *sum)
{
    enum { VOCABULARY = 4096 };
    struct word *all = calloc(VOCABULARY + 1, sizeof *all); /* the last one is for looking up */
    void *tree = NULL;
    uint32_t n = 0, i = 0;
    if (all == NULL)
        return ERR_NOMEM;
    *sum = 0;
    for (; i < words; i++) {
        all[n].word = (uint32_t)(mt64_mix(seed + i) % VOCABULARY);
        struct word **at = tsearch(&all[n], &tree, by_word);
        if (at == NULL)
            break;
        *sum += (uint64_t)(*at)->word * ++(*at)->count;
        n += *at == &all[n];
    }
    tdestroy(tree, forget);
    free(all);
    return i == words ? 0 : ERR_NOMEM;
}

/* ---- a report: sales by customer and day ---- */

struct sale {
    uint64_t key; /* customer, then day */
    double amount;
};

/* Quicksort, for keys that come at random; the C library's would call a function for each comparison. */
static void sort_sales(struct sale *s, ptrdiff_t n)
{
    while (n > 1) {
        uint64_t pivot = s[n / 2].key;
        ptrdiff_t i = 0, j = n - 1;
        while (i <= j) {
            while (s[i].key < pivot)
                i++;
            while (s[j].key > pivot)
                j--;
            if (i <= j) {
                struct sale x = s[i];
                s[i++] = s[j];
                s[j--] = x;
            }
        }
        sort_sales(s, j + 1);
        s += i;
        n -= i;
    }
}

static int export_report(uint32_t chunks, uint64_t seed, uint64_t *sum)
{
    enum { ROWS = 250000 };
    struct sale *sales = malloc(ROWS * sizeof *sales);
    if (sales == NULL)
        return ERR_NOMEM;
    *sum = 0;
    for (uint32_t c = 0; c < chunks; c++) {
        double total = 0;
        uint64_t customers = 0;
        for (uint64_t i = 0; i < ROWS; i++) {
            uint64_t r = mt64_mix(seed + (uint64_t)c * ROWS + i);
            sales[i] =
                (struct sale){(r % 50000) << 32 | (r >> 20) % 365, (double)(r % 10000) / 100};
        }
        sort_sales(sales, ROWS);
        for (size_t i = 0; i < ROWS; i++) {
            total += sales[i].amount;
            customers += i == 0 || sales[i].key >> 32 != sales[i - 1].key >> 32;
        }
        *sum += customers + (uint64_t)total;
    }
    free(sales);
    return 0;
}

/* ---- all ---- */

int kernel_run(enum prodflow_type t, uint32_t units, uint64_t seed, uint64_t *sum)
{
    *sum = 0;
    switch (t) {
    case PRODFLOW_SEND_ORDER_EMAIL: return render(units, seed, sum);
    case PRODFLOW_GENERATE_INVOICE: return write_invoice(units, seed, sum);
    case PRODFLOW_RESIZE_IMAGE: return resize(units, seed, sum);
    case PRODFLOW_REINDEX_PRODUCT: return reindex(units, seed, sum);
    case PRODFLOW_EXPORT_REPORT: return export_report(units, seed, sum);
    default: return 0;
    }
}

int kernel_calibrate(struct prodflow_calibration *out)
{
    enum { TIMES = 5 };
    const struct {
        enum prodflow_type type;
        uint32_t units;
        double per; /* so many units are one of the calibration's */
        double *ms;
    } kernels[] = {
        {PRODFLOW_SEND_ORDER_EMAIL, 64, 1, &out->render_kib},
        {PRODFLOW_GENERATE_INVOICE, 50, 1, &out->invoice_item},
        {PRODFLOW_RESIZE_IMAGE, 2000000, 1e6, &out->resize_megapixel},
        {PRODFLOW_REINDEX_PRODUCT, 20000, 1, &out->reindex_word},
        {PRODFLOW_EXPORT_REPORT, 2, 1, &out->export_chunk},
    };
    for (size_t k = 0; k < ARRAY_SIZE(kernels); k++) {
        double ms[TIMES];
        uint64_t sum;
        for (unsigned i = 0; i < TIMES; i++) {
            mono_t from = clock_now();
            if (kernel_run(kernels[k].type, kernels[k].units, i, &sum) < 0)
                return ERR_NOMEM;
            ms[i] = mono_to_ms(clock_now() - from);
        }
        qsort(ms, TIMES, sizeof ms[0], num_compare_doubles);
        *kernels[k].ms = ms[TIMES / 2] / (kernels[k].units / kernels[k].per);
    }
    return 0;
}
