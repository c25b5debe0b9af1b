add_subdirectory(support)

# All files that differ in a program with one more feature level (src/record/levels.h). Their objects
# replace those in the libraries, because they are linked first.
set(next_level_sources src/record/levels.c src/state/apply.c src/core/cluster/upgrade.c)

add_library(unit_options INTERFACE)
target_link_libraries(unit_options INTERFACE test_support replog_options PkgConfig::CMOCKA)
target_include_directories(unit_options INTERFACE unit ${CMAKE_SOURCE_DIR})
target_compile_definitions(unit_options INTERFACE
                           TEST_DATA_DIR="${CMAKE_CURRENT_SOURCE_DIR}/unit/data")

# The helpers of a module's unit tests: the files tests/unit/MODULE_*.c that have no main.
set(replica_world sim_world) # these tests run whole clusters in the simulator
foreach(module raft replica rpc)
  file(GLOB helpers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/${module}_*.c)
  list(FILTER helpers EXCLUDE REGEX "_main\\.c$")
  add_library(${module}_helpers OBJECT ${helpers})
  target_link_libraries(${module}_helpers PRIVATE ${${module}_world} replog_${module} unit_options)
endforeach()
# rpc_certs.c makes certificates as the command line does.
target_sources(rpc_helpers PRIVATE ${CMAKE_SOURCE_DIR}/client/cli/tls/certificate.c
                                   ${CMAKE_SOURCE_DIR}/client/cli/tls/certificate_dir.c)

# Unit tests: tests/unit/test_MODULE_WHAT.c becomes the program test_MODULE_WHAT. It is linked with
# that module, its imports and its helpers. Label: unit. The folders of other kinds of tests add
# their own.
file(GLOB unit_tests CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/unit/test_*.c)
foreach(source ${unit_tests})
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "^test_([a-z]+)_.*$" "\\1" module ${name})
  if(NOT TARGET replog_${module})
    continue()
  endif()
  add_executable(${name} ${source})
  if(TARGET ${module}_helpers AND NOT name STREQUAL test_replica_threads) # needs real threads
    target_link_libraries(${name} PRIVATE ${module}_helpers ${${module}_world})
  endif()
  target_link_libraries(${name} PRIVATE replog_${module} unit_options)
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME ${name} COMMAND ${name})
  set_tests_properties(${name} PROPERTIES LABELS unit TIMEOUT 300)
endforeach()
target_link_options(test_wal_stray PRIVATE -Wl,--wrap=block_check) # counts the calls
target_link_libraries(test_runs_salvage PRIVATE replog_store) # damages real tables

# Made for speed. Under sanitizers, libFuzzer runs the same target.
if(NOT REPLOG_SANITIZE)
  add_executable(sweep_wal_damage fuzz/sweep_wal_damage.c fuzz/fuzz_wal_damage.c)
  target_link_libraries(sweep_wal_damage PRIVATE replog_wal test_support replog_options
                                                 PkgConfig::CMOCKA)
  target_include_directories(sweep_wal_damage PRIVATE unit)
  set_target_properties(sweep_wal_damage PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME sweep_wal_damage COMMAND sweep_wal_damage 1 20000)
  set_tests_properties(sweep_wal_damage PROPERTIES LABELS unit TIMEOUT 300)
endif()

# Tests src/rpc with a standard gRPC client.
find_program(SYSTEM_PYTHON3 python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(TARGET replog_rpc AND SYSTEM_PYTHON3)
  add_executable(rpc_server unit/rpc_server_main.c unit/rpc_echo.c)
  target_link_libraries(rpc_server PRIVATE replog_rpc replog_options)
  set_target_properties(rpc_server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME rpc_stock COMMAND ${SYSTEM_PYTHON3} ${CMAKE_CURRENT_SOURCE_DIR}/unit/rpc_stock.py
                                  $<TARGET_FILE:rpc_server> ${CMAKE_SOURCE_DIR}/proto)
  set_tests_properties(rpc_stock PROPERTIES LABELS unit TIMEOUT 300)
endif()

# Lets cluster tests call an object store directly.
add_executable(objects_driver unit/objects_driver_main.c)
target_link_libraries(objects_driver PRIVATE replog_server replog_options)
set_target_properties(objects_driver PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

# Folders with their own programs and labels.
foreach(kind sim fuzz torture bench conformance)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${kind}/CMakeLists.txt)
    add_subdirectory(${kind})
  endif()
endforeach()

# Tests with real processes, written in Python. Label: cluster. pytest runs single ones.
find_program(PYTHON3 python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(PYTHON3)
  # The next version, for tests of upgrades.
  list(TRANSFORM next_level_sources PREPEND ${CMAKE_SOURCE_DIR}/ OUTPUT_VARIABLE sources)
  add_executable(replogd-next ${CMAKE_SOURCE_DIR}/server/main.c ${sources})
  target_link_libraries(replogd-next PRIVATE replog_server replog_options)
  target_compile_definitions(replogd-next PRIVATE REPLOG_TEST_LEVEL)
  set_target_properties(replogd-next PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
  add_test(NAME cluster COMMAND ${PYTHON3} -B -m pytest ${CMAKE_CURRENT_SOURCE_DIR}/cluster
                                -n 2 --bin=${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(cluster PROPERTIES LABELS cluster TIMEOUT 2400)
endif()

# Two halves of the programs above, for tests/run.sh --ci, which builds each with one preset only:
# unit-tests are those that ctest runs by their name, and test-tools are all others.
set(REPLOG_OMITTED_TESTS "" CACHE STRING "Tests that the target unit-tests does not build")
add_custom_target(unit-tests)
add_custom_target(test-tools)
get_directory_property(folders SUBDIRECTORIES)
foreach(folder ${CMAKE_CURRENT_SOURCE_DIR} ${folders})
  get_directory_property(targets DIRECTORY ${folder} BUILDSYSTEM_TARGETS)
  get_directory_property(tests DIRECTORY ${folder} TESTS)
  list(REMOVE_ITEM targets ${REPLOG_OMITTED_TESTS})
  foreach(target ${targets})
    get_target_property(type ${target} TYPE)
    if(target IN_LIST tests)
      add_dependencies(unit-tests ${target})
    elseif(type MATCHES "EXECUTABLE|MODULE_LIBRARY")
      add_dependencies(test-tools ${target})
    endif()
  endforeach()
endforeach()
