/* sim_objects.h: archive/objects.h in memory, for all members. A request takes no time.
 *
 * Until the faults end, there are periods in which one member or all have one of these faults:
 *
 *   outage        all requests fail
 *   flaky         some fail. A put or a remove that has failed may take effect, also seconds later
 *   wrong place   from some request on, they reach another store, as if a mount were missing
 *   corruption    some objects with old blocks are written or read with a wrong byte */
#ifndef SIM_OBJECTS_H
#define SIM_OBJECTS_H

#include "archive/layout.h"
#include "sim_node.h"

enum sim_object_fault {
    OBJECTS_WORK,
    OBJECTS_OUTAGE,
    OBJECTS_FLAKY,
    OBJECTS_WRONG_PLACE,
    OBJECTS_CORRUPTION
};

struct sim_objects *sim_objects_new(struct sim *sim);
/* Begins the random periods with faults. */
void sim_objects_begin_faults(struct sim *sim);
/* Sets the fault of all requests of a member instead, for a scenario. It cannot be OBJECTS_FLAKY.
 * A call from the observer already affects the observed request. */
void sim_objects_set_fault(struct sim_member *m, enum sim_object_fault fault);
/* Copies all objects to the wrong place, as an operator does who moves the archive. */
void sim_objects_copy(struct sim *sim);
void sim_objects_free(struct sim_objects *s); /* ignores NULL */
/* Returns the store for a member that starts; NULL: the run has none. */
struct objects *sim_objects_of(struct sim_member *m);
/* Returns the store without faults and without the observer, for checks. */
struct objects *sim_objects_direct(struct sim *sim);

struct sim_object {
    struct archive_path path;
    struct buffer content;
    bool is_late;      /* it has arrived after its put had failed */
    bool is_overtaken; /* it has arrived after a later name of its folder */
};
/* Returns an object, or NULL. It is valid until the next change. */
const struct sim_object *sim_objects_find(struct sim *sim, const struct archive_name *name);
/* Returns true if a read has returned a wrong byte in this run. */
bool sim_objects_have_lied(struct sim *sim);

enum sim_request { SIM_PUT, SIM_REMOVE, SIM_GET, SIM_GOT /* from the right store */, SIM_LIST };
/* Sets a function that sees each request of a member, before it has an effect or fails. */
typedef void sim_objects_observer(struct sim_member *m, enum sim_request request, const char *name,
                                  struct slice content);
void sim_objects_observe(struct sim *sim, sim_objects_observer *observer);

#endif
