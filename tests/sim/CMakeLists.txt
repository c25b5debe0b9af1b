# replog-sim: simulates whole clusters of the real code in one thread and virtual time; see sim.h.

# The simulated world: time, threads, network, disks, members with their services, and checkers. Its
# objects must be linked first, because they replace base/clock.c, base/thread.c and src/rpc.
#
# The members support one more feature level than the product, as the next version will. Most runs
# keep to the last released one.
list(TRANSFORM next_level_sources PREPEND ${CMAKE_SOURCE_DIR}/)
set_source_files_properties(${next_level_sources} PROPERTIES COMPILE_DEFINITIONS REPLOG_TEST_LEVEL)
add_library(sim_world OBJECT ${next_level_sources} sim_sched.c sim_thread.c sim_net.c sim_rpc.c
            sim_rpc_channel.c sim_rpc_service.c sim_port.c sim_disk.c sim_stores.c sim_aside.c sim_store_rot.c sim_io.c sim_node.c sim_watch.c
            sim_watch_store.c sim_watch_repair.c sim_watch_lives.c sim_watch_progress.c
            sim_watch_space.c sim_watch_versions.c sim_watch_end.c sim_witness.c sim_reuse.c
            sim_health.c sim_watch_sessions.c sim_watch_time.c sim_objects.c sim_invariants.c
            sim_invariants_raft.c sim_invariants_log.c sim_invariants_tables.c
            sim_invariants_requests.c sim_invariants_jobs.c sim_invariants_effects.c
            sim_invariants_topics.c sim_invariants_time.c sim_kafka_call.c sim_watch_erasure.c
            sim_watch_standby.c)
target_link_options(sim_world INTERFACE -Wl,--wrap=core_step,--wrap=core_pump) # sim_invariants.h
target_link_libraries(sim_world PUBLIC replog_server replog_replica test_support PRIVATE replog_options)
target_include_directories(sim_world PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR})

# The simulator with faults, clients of the real library, and the oracle that checks their answers.
add_executable(replog-sim sim_main.c sim_faults.c sim_depose.c sim_operator.c sim_versions.c
               sim_shape.c sim_ailing.c sim_priority.c
               sim_client.c sim_client_work.c sim_backup.c sim_scan.c sim_intruder.c
               ${CMAKE_SOURCE_DIR}/client/cli/files/backup_stream.c
               sim_names.c sim_call.c sim_logs.c sim_logs_append.c sim_logs_read.c
               sim_jobs.c sim_jobs_work.c sim_jobs_library.c sim_restore.c sim_archive.c
               sim_archive_requests.c sim_logs_produce.c sim_logs_parts.c sim_extras.c
               sim_timers.c sim_kafka.c sim_kafka_produce.c sim_kafka_settings.c sim_kafka_users.c
               sim_kafka_groups.c sim_kafka_consumers.c sim_kafka_session.c sim_kafka_epochs.c
               sim_kafka_txns.c sim_kafka_outcomes.c sim_kafka_shares.c sim_quotas.c)
target_link_options(replog-sim PRIVATE -Wl,--wrap=usage_open,--wrap=usage_add) # sim_quotas.h
target_link_libraries(replog-sim PRIVATE sim_oracle sim_world replog_client replog_options)

file(GLOB oracle_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim_oracle*.c)
add_library(sim_oracle OBJECT ${oracle_sources})
target_link_libraries(sim_oracle PUBLIC replog_replica replog_kafka test_support PRIVATE replog_options)
target_include_directories(sim_oracle PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR})

add_executable(test_sim_features test_sim_features.c)
target_link_libraries(test_sim_features PRIVATE replog_options PkgConfig::CMOCKA)
set_target_properties(test_sim_features PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
add_test(NAME test_sim_features COMMAND test_sim_features)
set_tests_properties(test_sim_features PROPERTIES LABELS unit TIMEOUT 300)

# Tests of the oracle alone.
foreach(test test_sim_oracle test_sim_oracle_read)
  add_executable(${test} ${test}.c)
  target_link_libraries(${test} PRIVATE sim_oracle replog_options PkgConfig::CMOCKA)
  # Variables that setjmp may clobber are not changed after it; gcc cannot see that.
  target_compile_options(${test} PRIVATE $<$<C_COMPILER_ID:GNU>:-Wno-clobbered>)
  set_target_properties(${test} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME ${test} COMMAND ${test})
  # A detected failure leaves the run by longjmp, and does not free its memory.
  set_tests_properties(${test} PROPERTIES LABELS unit TIMEOUT 300
                       ENVIRONMENT "ASAN_OPTIONS=detect_leaks=0")
endforeach()

# Labels: sim.
add_test(NAME sim_same_trace COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/same_trace.sh 1..4
                                     $<TARGET_FILE:replog-sim>)
# The output must also show that each counted kind of event has happened.
add_test(NAME sim_transactions COMMAND replog-sim --seeds 6014..6016 --nodes 3 --ms 8000)
set_tests_properties(sim_transactions PROPERTIES LABELS sim TIMEOUT 300
                     FAIL_REGULAR_EXPRESSION "transactions:[^\n]* 0 ")
set_tests_properties(sim_same_trace PROPERTIES LABELS sim TIMEOUT 300)
