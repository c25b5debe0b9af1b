"""The table of crossings: each operation of columns.py with each kind of data of rows.py.

Each column is a test. It names the cell of every row, and has no default for a new one.
"""

import inspect

import admin_cells
import cells
import columns
import record_cells
from crossing import Crossing
from harness import equal
from rows import ROWS, Row

TABLE = {
    columns.set_retention: {
        "default": cells.set_refuses_empty_name,
        "keyed quota user compressed keyless topic packed queue timers open share":
            cells.set_by_both_protocols,
        "compacted large viewless committed aborted":
            cells.set_keeps_records_through_other_policies,
        "groups": cells.set_keeps_groups,
    },
    columns.describe: {
        "default": admin_cells.is_no_topic,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": admin_cells.described,
    },
    columns.create_topic: {
        "default": admin_cells.is_no_topic,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": admin_cells.created_only_once,
    },
    columns.delete_topic: {
        "default": admin_cells.is_no_topic,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": admin_cells.deleted,
    },
    columns.set_topic: {
        "default": admin_cells.is_no_topic,
        "keyed quota user compressed keyless topic packed queue timers groups open share":
            admin_cells.widened_with_new_retention,
        "compacted large viewless committed aborted": admin_cells.widened,
    },
    columns.change_policy: {
        "default": admin_cells.is_no_topic,
        "keyed quota user compressed timers": admin_cells.refused_for_its_old_keys,
        "keyless topic packed groups open compacted large committed aborted share":
            admin_cells.gets_view,
        "queue viewless": admin_cells.compacts_without_view,
    },
    columns.seek_group: {
        "default": admin_cells.is_no_topic,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": admin_cells.skips_one_record,
    },
    columns.delete_group: {
        "default": admin_cells.is_no_topic,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": admin_cells.reads_from_the_start,
    },
    columns.list_and_abort_transaction: {
        "default keyed user compressed keyless topic packed compacted large viewless queue timers "
        "groups quota share":
            admin_cells.has_no_transactional_id,
        "committed aborted": admin_cells.has_nothing_to_abort,
        "open": admin_cells.listed_and_aborted,
    },
    columns.truncate: {
        "default": cells.drops_read_records,
        "keyed quota user compressed keyless topic packed timers share":
            cells.drops_by_both_protocols,
        "open": cells.drops_read_records,
        "compacted large viewless committed aborted": cells.compacts_and_refuses_delete_records,
        "queue": cells.pending_job_holds_records,
        "groups": cells.truncate_keeps_groups,
    },
    columns.delete_and_create: {
        "default": cells.delete_refuses_empty_name,
        "keyed quota user compressed keyless timers open share": cells.begins_empty,
        "topic packed compacted large viewless committed aborted":
            cells.unhealthy_until_deleted_whole,
        "queue": cells.refused_without_force,
        "groups": cells.all_groups_begin_again,
    },
    columns.copy: {
        "default": cells.copied_only_into_named_log,
        "keyed quota user compressed keyless queue timers open share": cells.copied,
        "topic packed": cells.cut_partition_needs_new_topic,
        "compacted large viewless committed aborted": cells.copied_but_refuses_plain_target,
        "groups": cells.copy_refuses_group_log,
    },
    columns.copy_with_compression: {
        "default": record_cells.compressed_in_named_log,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.copied_with_zstd,
    },
    columns.topic_copy: {
        "default": record_cells.is_no_topic("copy"),
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.copied_whole,
    },
    columns.import_from_kafka: {
        "default": record_cells.not_imported,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.imported,
    },
    columns.topic_produce: {
        "default": record_cells.is_no_topic("produce"),
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.produced,
    },
    columns.topic_consume: {
        "default": record_cells.is_no_topic("consume"),
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.consumed,
    },
    columns.topic_get: {
        "default": record_cells.is_no_topic("get"),
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.last_values_found,
    },
    columns.library_topic: {
        "default": record_cells.is_no_topic_of_library,
        "keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": record_cells.appended_and_found,
    },
    columns.export_and_import: {
        "default keyed quota user compressed compacted large committed aborted":
            cells.keys_and_records_imported,
        "keyless topic packed viewless queue open share": cells.records_imported,
        "timers": cells.imported_only_with_timers,
        "groups": cells.import_refuses_group_log,
    },
    columns.backup_and_restore: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.only_kafka_clients_go_on,
    },
    columns.recover: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.only_kafka_clients_go_on,
    },
    columns.recover_from_damage: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.only_kafka_clients_go_on,
    },
    columns.archive: {
        "default": cells.default_records_move,
        "keyed quota user compressed keyless topic packed timers groups open share":
            cells.records_move,
        "queue": cells.waiting_jobs_move,
        "compacted large viewless committed aborted": cells.records_stay_local,
    },
    columns.replace_member: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.switch_regions: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.promote_standbys: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.only_kafka_clients_go_on,
    },
    columns.repair_damage: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.align_time: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.erase: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.move_store: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.read_at_followers: {
        "default keyed user compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open quota share": cells.all_clients_go_on,
    },
    columns.look_at_page: {
        "default": cells.page_has_its_consumer,
        "keyed user compressed keyless topic packed compacted large timers groups "
        "viewless committed aborted open quota share": cells.page_has_its_lags,
        "queue": cells.page_has_its_jobs,
    },
    columns.upgrade: {
        "default keyed keyless topic packed compressed compacted large share":
            cells.all_clients_go_on,
        "user viewless queue timers groups committed aborted open quota": cells.all_clients_go_on,
    },
    columns.fill_disks: {
        "default keyed quota compressed keyless compacted large viewless timers committed aborted "
        "share":
            cells.only_reads,
        "open": cells.commits_and_reads,
        "user": cells.changes_rights_and_reads,
        "topic packed groups": cells.only_reads_with_new_member,
        "queue": cells.refuses_leases,
    },
    columns.turn_on_tls: {
        "default keyed compressed keyless topic packed compacted large queue timers groups "
        "viewless committed aborted open user quota share": cells.refuses_strangers,
    },
    columns.revoke_right: {
        "default keyed quota compressed keyless queue timers open share": cells.denies_log,
        "topic packed compacted large viewless committed aborted": cells.denies_one_partition,
        "groups": cells.denies_group,
        "user": cells.denies_log_by_acl,
    },
}


def cells_of(column):
    pairs = [(name, cell) for names, cell in TABLE[column].items() for name in names.split()]
    equal(sorted(name for name, _ in pairs), sorted(row.name for row in ROWS),
          f"the rows with a cell in the column {column.__name__}")
    return dict(pairs)


def kinds_of(row):
    return {kind for child in row.__subclasses__() for kind in (child, *kinds_of(child))}


def test_no_cell_is_missing(t):
    equal(kinds_of(Row) - set(ROWS), set(), "the rows that ROWS lacks")
    equal([name for name, function in inspect.getmembers(columns, inspect.isfunction)
           if function.__module__ == columns.__name__ and name[0] != "_" and function not in TABLE],
          [], "the columns that TABLE lacks")
    for column in TABLE:
        cells_of(column)


def as_test(column):
    def test(t):
        t.crossing = Crossing(t, cells_of(column))  # so no destructor of a client waits for members
        t.crossing.run(column)

    test.pytestmark = getattr(column, "pytestmark", [])
    return test


globals().update({f"test_{column.__name__}": as_test(column) for column in TABLE})
