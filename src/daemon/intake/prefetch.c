#include "daemon/intake/prefetch.h"

static uint64_t messages_that_fit(const struct prefetch_load *load)
{
    uint64_t planned = load->window_bytes - load->window_bytes / 4, n = 0;
    if (load->typical_bytes > 0 && load->unacked_bytes < planned)
        n = (planned - load->unacked_bytes) / load->typical_bytes;
    if (n == 0 && prefetch_half_is_free(load->unacked_bytes, load->window_bytes))
        n = 1;
    return n + load->awaited;
}

uint32_t prefetch_that_fits(const struct prefetch_load *load, uint32_t most_more)
{
    uint64_t fit = messages_that_fit(load);
    uint32_t more = fit < most_more ? (uint32_t)fit : most_more;
    for (unsigned k = 0; k < load->channels; k++) {
        uint32_t room = load->unsettled[k] < load->window ? load->window - load->unsettled[k] : 0;
        if (more < room)
            return k * (uint32_t)load->window + load->unsettled[k] + more;
        more -= room;
    }
    return load->channels * (uint32_t)load->window;
}

uint64_t prefetch_typical(uint64_t before, uint64_t bytes)
{
    uint64_t decayed = before - before / 8;
    return bytes > decayed ? bytes : decayed;
}

uint16_t prefetch_share(uint32_t prefetch, uint16_t window, unsigned channel)
{
    uint32_t before = channel * (uint32_t)window;
    uint32_t left = prefetch > before ? prefetch - before : 0;
    return left < window ? (uint16_t)left : window;
}
