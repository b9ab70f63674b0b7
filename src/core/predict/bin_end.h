/* What is certain of a key's median or p99. A histogram knows only the bin that they lie in, and a bin can be half as wide as its
 * durations are long. The position inside it is a guess, which is good enough for the order but would mislead a reader. */
#ifndef HARBINGER_CORE_PREDICT_BIN_END_H
#define HARBINGER_CORE_PREDICT_BIN_END_H

#include <harbinger/predictor.h>

/* The upper end of a quantile's bin. It is negative for the last bin, which also takes all longer durations. */
double predictor_bin_end_ms(const struct hb_predictor *p, double quantile_ms);

#endif
