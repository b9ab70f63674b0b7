#include "io/proxy/tx.h"

#include "io/proxy/linger.h"

/* Commits are numbered from 1, and 0 is skipped when the number wraps. */
static uint32_t after(uint32_t commit)
{
    return commit == UINT32_MAX ? 1 : commit + 1;
}

int tx_settle(struct chan *ch, struct tag *tag, enum proxy_outcome outcome, uint32_t batch)
{
    if (!ch->tx)
        return chan_settle(ch, tag, outcome, batch);
    tag->commit = after(ch->last_commit);
    tag->tx_outcome = (uint8_t)outcome;
    return 0;
}

/* Withheld acks must not become part of a transaction. */
int tx_on_select(struct proxy_call *c)
{
    c->ch->tx = true;
    return linger_end_all(c->ch);
}

int tx_on_commit(struct proxy_call *c)
{
    c->ch->last_commit = after(c->ch->last_commit);
    return FORWARD;
}

int tx_on_commit_ok(struct proxy_call *c)
{
    struct chan *ch = c->ch;
    if (ch->last_committed == ch->last_commit)
        return FORWARD;
    uint32_t commit = ch->last_committed = after(ch->last_committed), n = 0;
    struct tag *tag = tags_of_commit(&ch->tags, commit, 0);
    bool is_batch = tag != NULL && tags_of_commit(&ch->tags, commit, tag->client + 1) != NULL;
    for (uint64_t from = 0; (tag = tags_of_commit(&ch->tags, commit, from)) != NULL;) {
        from = tag->client + 1;
        tag->commit = 0;
        int r = chan_settle(ch, tag, (enum proxy_outcome)tag->tx_outcome, is_batch ? ++n : 0);
        if (r < 0)
            return r;
    }
    return FORWARD;
}

int tx_on_rollback(struct proxy_call *c)
{
    struct tag *tag;
    uint32_t open = after(c->ch->last_commit);
    for (uint64_t from = 0; (tag = tags_of_commit(&c->ch->tags, open, from)) != NULL;) {
        from = tag->client + 1;
        tag->commit = 0;
        tag->nacked = false;
    }
    return FORWARD;
}
