/* The duration of a job about which nothing is known. */
#ifndef HARBINGER_CORE_PREDICT_MEAN_JOB_H
#define HARBINGER_CORE_PREDICT_MEAN_JOB_H

#include <harbinger/predictor.h>

/* The mean of the recent durations of all keys, of which none counts for more than `most_ms`. It is negative if none is known. */
double predictor_mean_job_ms(const struct hb_predictor *p, double most_ms);
/* A quantile of the same durations, of which there must be some. */
double predictor_job_quantile_ms(const struct hb_predictor *p, double share);
/* How many durations it has ever learned. */
uint64_t predictor_n_durations(const struct hb_predictor *p);

#endif
