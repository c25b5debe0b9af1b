cmake_minimum_required(VERSION 3.25...4.4)
project(replog VERSION 0.9.0 LANGUAGES C
        DESCRIPTION "A replicated write-ahead log as a service")

set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_UNITY_BUILD OFF) # files have static functions with equal names
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
if(PROJECT_IS_TOP_LEVEL)
  set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
  if(NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE Release)
  endif()
endif()

# docs/use/linking.md describes the options for other projects.
option(REPLOG_PROGRAMS "build replogd and replog" ${PROJECT_IS_TOP_LEVEL})
set(REPLOG_CLIENT AUTO CACHE STRING "build the client library: ON, OFF, or AUTO if it is possible")
option(REPLOG_SHARED "also build and install libreplog.so, as the Debian packages do" OFF)
option(REPLOG_INSTALL "install what is built" ${PROJECT_IS_TOP_LEVEL})
option(REPLOG_DOCUMENTATION "build and install documents, manual pages and completion"
       ${PROJECT_IS_TOP_LEVEL})
set(REPLOG_UNIT_DIR lib/systemd/system CACHE STRING "where the units of systemd are installed")
if(PROJECT_IS_TOP_LEVEL)
  option(REPLOG_TESTS "build the tests" ON)
  set(REPLOG_SANITIZE "" CACHE STRING
      "sanitizers, as -fsanitize= takes them: address,undefined or thread")
  option(REPLOG_COVERAGE "count lines for gcov" OFF)
endif()

if(REPLOG_PROGRAMS)
  enable_language(CXX) # for RE2 and single tables of RocksDB; the libraries need only C
endif()
include(cmake/dependencies.cmake)

# Compiler options, definitions and include directories for all files of the project.
add_library(replog_options INTERFACE)
target_compile_options(replog_options INTERFACE
  -Wall -Wextra -Wpedantic -Wconversion -Wshadow $<$<BOOL:${PROJECT_IS_TOP_LEVEL}>:-Werror>
  -fno-strict-aliasing -fstack-protector-strong)
target_compile_definitions(replog_options INTERFACE
  _GNU_SOURCE _FILE_OFFSET_BITS=64 REPLOG_VERSION="${PROJECT_VERSION}")
target_include_directories(replog_options INTERFACE
  $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/src> $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>)
if(REPLOG_SANITIZE)
  target_compile_options(replog_options INTERFACE -fsanitize=${REPLOG_SANITIZE} -fno-omit-frame-pointer)
  target_link_options(replog_options INTERFACE -fsanitize=${REPLOG_SANITIZE})
  if(REPLOG_SANITIZE MATCHES undefined)
    target_compile_options(replog_options INTERFACE -fno-sanitize-recover=undefined)
  endif()
endif()
if(REPLOG_COVERAGE)
  target_compile_options(replog_options INTERFACE --coverage -fprofile-update=atomic)
  target_link_options(replog_options INTERFACE --coverage -Wl,--wrap=_exit)
  add_library(replog_coverage STATIC tests/coverage_exit.c)
  target_link_libraries(replog_options INTERFACE $<LINK_ONLY:replog_coverage>)
endif()

# Builds a module: a static library replog_NAME from all C files below the current directory. The
# other arguments are the libraries that the module uses.
function(replog_module name)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
  add_library(replog_${name} STATIC ${sources})
  target_link_libraries(replog_${name} PUBLIC ${ARGN} PRIVATE replog_options)
  target_include_directories(replog_${name} BEFORE PUBLIC
                             ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/include)
endfunction()

# A parent project builds only the libraries that it links or installs.
set(on_demand "")
if(NOT PROJECT_IS_TOP_LEVEL AND NOT REPLOG_INSTALL)
  set(on_demand EXCLUDE_FROM_ALL)
endif()
foreach(part src/base src/record src/disk src/wal)
  add_subdirectory(${part} ${on_demand})
endforeach()
if(has_client)
  foreach(part proto src/wire src/rpc client/lib)
    add_subdirectory(${part} ${on_demand})
  endforeach()
endif()
if(REPLOG_PROGRAMS)
  foreach(part src/raft src/store src/backup src/archive src/state src/runs src/core src/replica
               src/recover src/kafka src/access server client/cli client/kafka_import)
    add_subdirectory(${part})
  endforeach()
endif()

# Builds with sanitizers or coverage are only for tests, so they have no public libraries.
if(NOT REPLOG_SANITIZE AND NOT REPLOG_COVERAGE)
  include(cmake/libraries.cmake)
endif()

if(REPLOG_TESTS AND REPLOG_PROGRAMS AND PROJECT_IS_TOP_LEVEL)
  enable_testing()
  pkg_check_modules(CMOCKA IMPORTED_TARGET cmocka)
  if(CMOCKA_FOUND)
    add_subdirectory(tests)
  else()
    message(STATUS "no cmocka (libcmocka-dev): built without the tests")
  endif()
endif()

if(REPLOG_INSTALL)
  include(cmake/install.cmake)
endif()
