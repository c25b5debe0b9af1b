# libFuzzer targets: fuzz_NAME.c becomes the program fuzz_NAME in build/fuzz. tests/fuzz/run.sh
# builds and runs them; the preset is "fuzz". They and the libraries need clang:
#   CC=clang CXX=clang++ cmake -DREPLOG_FUZZ=ON -DREPLOG_SANITIZE=fuzzer-no-link,address,undefined
option(REPLOG_FUZZ "build the fuzz targets (clang)" OFF)
if(NOT REPLOG_FUZZ)
  return()
endif()
if(NOT CMAKE_C_COMPILER_ID MATCHES "Clang")
  message(FATAL_ERROR "REPLOG_FUZZ needs clang: configure with the preset fuzz")
endif()
if(NOT REPLOG_SANITIZE MATCHES "fuzzer-no-link")
  message(FATAL_ERROR "REPLOG_FUZZ needs REPLOG_SANITIZE=fuzzer-no-link,address,undefined")
endif()

# replog_fuzz(NAME LIBRARIES... SOURCES FILES...)
function(replog_fuzz name)
  cmake_parse_arguments(ARG "" "" "SOURCES" ${ARGN})
  add_executable(fuzz_${name} fuzz_${name}.c ${ARG_SOURCES})
  target_link_libraries(fuzz_${name} PRIVATE ${ARG_UNPARSED_ARGUMENTS} test_support replog_options)
  target_include_directories(fuzz_${name} PRIVATE
    ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/tests/unit
    ${CMAKE_SOURCE_DIR}/tests/sim)
  target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
  set_target_properties(fuzz_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/fuzz)
endfunction()

set(unit ${CMAKE_SOURCE_DIR}/tests/unit)
# src/rpc in one thread, with connections in memory.
set(one_thread ${CMAKE_SOURCE_DIR}/tests/sim/one_thread.c ${CMAKE_SOURCE_DIR}/tests/sim/transport_mem.c)

replog_fuzz(replica_lies sim_world SOURCES ${unit}/replica_world.c)
replog_fuzz(wal_damage replog_wal PkgConfig::CMOCKA)
replog_fuzz(wal_image replog_wal)
replog_fuzz(block replog_server)
replog_fuzz(segment replog_wal)
replog_fuzz(backup replog_backup)
replog_fuzz(identity replog_replica)
replog_fuzz(peer_message replog_wire)
replog_fuzz(request replog_wire)
replog_fuzz(unpack replog_rpc)
replog_fuzz(many replog_wire)
replog_fuzz(kept replog_state)
replog_fuzz(parts replog_state)
replog_fuzz(repair replog_replica)
replog_fuzz(text replog_client replog_server)
replog_fuzz(options replog_server)
replog_fuzz(s3 replog_server)
replog_fuzz(access replog_server)
replog_fuzz(pattern replog_patterns replog_record)
replog_fuzz(selection replog_selection replog_patterns replog_record)
replog_fuzz(login replog_access)
replog_fuzz(properties replog_properties)
replog_fuzz(append_file replog_client PkgConfig::YAJL OpenSSL::Crypto SOURCES
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_file.c ${CMAKE_SOURCE_DIR}/client/cli/import/append_json.c
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_doubts.c
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_frames.c
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_names.c
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_order.c
  ${CMAKE_SOURCE_DIR}/client/cli/import/append_values.c
  ${CMAKE_SOURCE_DIR}/client/cli/common/extras_json.c
  ${CMAKE_SOURCE_DIR}/client/cli/common/json_bytes.c)
replog_fuzz(reply replog_client SOURCES ${CMAKE_SOURCE_DIR}/client/cli/common/common.c
            ${CMAKE_SOURCE_DIR}/client/cli/common/json_bytes.c
            ${CMAKE_SOURCE_DIR}/client/cli/common/partition.c
            ${CMAKE_SOURCE_DIR}/client/cli/common/report.c
            ${CMAKE_SOURCE_DIR}/client/cli/common/table.c
            ${CMAKE_SOURCE_DIR}/client/cli/common/terminal.c)
replog_fuzz(h2_server replog_server SOURCES server_stage.c ${CMAKE_SOURCE_DIR}/tests/sim/one_member.c ${one_thread})
replog_fuzz(service replog_server SOURCES server_stage.c ${CMAKE_SOURCE_DIR}/tests/sim/one_member.c ${one_thread})
replog_fuzz(kafka_bytes replog_kafka replog_state)
replog_fuzz(packed replog_kafka)
replog_fuzz(committed replog_kafka)
replog_fuzz(zstd replog_kafka)
replog_fuzz(kafka_port replog_server SOURCES server_stage.c ${CMAKE_SOURCE_DIR}/tests/sim/one_member.c ${one_thread})
replog_fuzz(h2_client replog_rpc SOURCES ${one_thread})
replog_fuzz(client replog_client)
replog_fuzz(tls replog_rpc SOURCES ${unit}/rpc_certs.c ${one_thread}
  ${CMAKE_SOURCE_DIR}/client/cli/tls/certificate.c ${CMAKE_SOURCE_DIR}/client/cli/tls/certificate_dir.c)
