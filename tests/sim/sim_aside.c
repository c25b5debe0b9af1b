#include "sim_aside.h"

#include "base/error.h"

#define STORE SIM_DIR "/store"
#define ASIDE SIM_DIR "/store.damaged"

void sim_aside_store(struct sim_disk *disk) {
    sim_disk_wipe(disk, false, true);
    disk->has_aside = true;
    disk_mem_move_dir(disk->mem, STORE, ASIDE);
}

replog_status sim_aside_take_runs(struct sim_disk *disk, const char *from, const char *to,
                                  replog_error *err) {
    if (disk_mem_is_off(disk->mem)) return error_set(err, REPLOG_UNAVAILABLE, "the power is off");
    disk_mem_move_dir(disk->mem, from, to);
    return REPLOG_OK;
}
