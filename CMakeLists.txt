cmake_minimum_required(VERSION 3.25)
project(replog VERSION 0.4.0 LANGUAGES C
        DESCRIPTION "A replicated write-ahead log as a service")

set(CMAKE_C_STANDARD 11)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

set(REPLOG_SANITIZE "" CACHE STRING "sanitizers, as -fsanitize= takes them: address,undefined or thread")
option(REPLOG_COVERAGE "count lines for gcov" OFF)
option(REPLOG_TESTS "build the tests" ON)
option(REPLOG_SHARED "also build and install libreplog.so, as the Debian packages do" OFF)
set(REPLOG_UNIT_DIR lib/systemd/system CACHE STRING "where the units of systemd are installed")
if(REPLOG_SHARED)
  set(CMAKE_POSITION_INDEPENDENT_CODE ON)
  add_compile_options(-fno-semantic-interposition) # keeps calls within a file inlined
endif()

include(GNUInstallDirs)
find_package(PkgConfig REQUIRED)
find_package(Threads REQUIRED)
find_package(nng CONFIG REQUIRED)
pkg_check_modules(NGHTTP2 REQUIRED IMPORTED_TARGET libnghttp2)
pkg_check_modules(PROTOBUF_C REQUIRED IMPORTED_TARGET libprotobuf-c)
pkg_check_modules(XXHASH REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd)
pkg_check_modules(INIH REQUIRED IMPORTED_TARGET inih)
pkg_check_modules(JANSSON REQUIRED IMPORTED_TARGET jansson)
find_package(ZLIB REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_library(ROCKSDB_LIBRARY rocksdb REQUIRED)
find_program(PROTOC_C protoc-c REQUIRED)
find_program(PROTOC protoc REQUIRED)

# Compiler options, definitions and include directories for all files of the project.
add_library(replog_options INTERFACE)
target_compile_options(replog_options INTERFACE
  -Wall -Wextra -Wpedantic -Wconversion -Wshadow -Werror -fno-strict-aliasing
  -fstack-protector-strong)
target_compile_definitions(replog_options INTERFACE
  _GNU_SOURCE _FILE_OFFSET_BITS=64 REPLOG_VERSION="${PROJECT_VERSION}")
target_include_directories(replog_options INTERFACE
  $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/src> $<BUILD_INTERFACE:${CMAKE_SOURCE_DIR}/include>)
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
  target_include_directories(replog_${name} PUBLIC ${CMAKE_SOURCE_DIR}/src ${CMAKE_SOURCE_DIR}/include)
endfunction()

# Each directory follows those that it depends on. Missing ones are skipped.
foreach(part proto src/base src/record src/disk src/wal src/raft src/store src/wire src/backup
             src/state src/core src/rpc src/replica server client/lib client/cli)
  if(EXISTS ${CMAKE_SOURCE_DIR}/${part}/CMakeLists.txt)
    add_subdirectory(${part})
  endif()
endforeach()

if(REPLOG_TESTS)
  enable_testing()
  pkg_check_modules(CMOCKA IMPORTED_TARGET cmocka)
  if(CMOCKA_FOUND)
    add_subdirectory(tests)
  else()
    message(STATUS "no cmocka (libcmocka-dev): built without the tests")
  endif()
endif()

include(cmake/install.cmake)
include(cmake/documentation.cmake)
