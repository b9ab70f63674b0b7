/* RabbitMQ's answers about the markers of pauses, one per line. An empty line says that the exchange is missing. */
#include "config/pause.h"
#include "fuzz/target.h"

#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct pause_record record = {0};
    for (size_t at = 0; at < size && record.next != PAUSE_IS_READ;) {
        const uint8_t *end = memchr(data + at, '\n', size - at);
        size_t n = end != NULL ? (size_t)(end - data) - at : size - at;
        char words[256] = "";
        memcpy(words, data + at, n < sizeof words ? n : sizeof words - 1);
        pause_record_take(&record, n > 0, words);
        at += n + 1;
    }
    for (unsigned place = 0; place < PAUSE_PLACES; place++)
        if (record.kinds[place][PAUSE_KIND_BYTES - 1] != '\0' ||
            (place >= record.n_places && record.kinds[place][0] != '\0'))
            abort();
    return 0;
}
