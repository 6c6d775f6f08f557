/* figures.h - a list of samples, with their mean, median and other ranks. */
#ifndef BENCH_FIGURES_H
#define BENCH_FIGURES_H

struct figures {
    double *samples;
    int count, room;
};

void figures_add(struct figures *figures, double sample);
void figures_fini(struct figures *figures);

double figures_mean(const struct figures *figures);
/* Returns the smallest sample that at least this many thousandths of the samples do not exceed (nearest rank). 500: the
 * median. 1000: the largest sample. */
double figures_rank(struct figures *figures, int of_thousand);
double figures_take_median(struct figures *figures); /* also frees the samples */

#endif
