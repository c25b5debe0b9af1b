/* A library for LD_PRELOAD that prints each limit of the heaps, instead of setting it. */
#include <malloc.h>
#include <stdio.h>

int mallopt(int parameter, int value) {
    if (parameter == M_ARENA_MAX) (void)fprintf(stderr, "M_ARENA_MAX=%d\n", value);
    return 1;
}
