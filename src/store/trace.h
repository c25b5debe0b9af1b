/* trace.h: what a damaged table shows of a key. It never shows that it has deleted one. */
#ifndef STORE_TRACE_H
#define STORE_TRACE_H

/* The worst one comes last. */
enum store_trace {
    STORE_IS_ELSEWHERE, /* the table can neither have nor delete the key */
    STORE_SPANS_KEY,    /* the table has no value for it */
    STORE_HAS_OLD_KEY,  /* each deletion in an intact table is newer than its value */
    STORE_HAS_KEY,
    STORE_CANNOT_READ
};

#endif
