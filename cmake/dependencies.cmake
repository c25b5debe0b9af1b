# Finds the libraries and tools for the log, the client and the programs. Sets has_client.

# Adds `name` to the list `missing` unless the variable `found` is true.
macro(replog_need found name)
  if(NOT ${found})
    list(APPEND missing ${name})
  endif()
endmacro()

# Defines PkgConfig::PREFIX, or adds the module to `missing`.
macro(replog_need_module prefix module)
  if(PKG_CONFIG_FOUND)
    pkg_check_modules(${prefix} QUIET IMPORTED_TARGET ${module})
  endif()
  replog_need(${prefix}_FOUND ${module})
endmacro()

set(missing "")
find_package(Threads REQUIRED)
include(${CMAKE_CURRENT_LIST_DIR}/replog-xxhash.cmake)
if(NOT TARGET replog::xxhash)
  list(APPEND missing libxxhash)
endif()

set(has_client OFF)
if(REPLOG_CLIENT OR REPLOG_SHARED OR REPLOG_PROGRAMS)
  set(has_client ON)
  replog_need(PKG_CONFIG_FOUND pkg-config)
  find_package(nng CONFIG QUIET)
  replog_need(nng_FOUND nng)
  replog_need_module(NGHTTP2 libnghttp2)
  replog_need_module(PROTOBUF_C libprotobuf-c)
  find_package(OpenSSL 3 QUIET)
  replog_need(OpenSSL_FOUND "OpenSSL 3")
  find_program(PROTOC_C protoc-c)
  replog_need(PROTOC_C protoc-c)
  find_program(PROTOC protoc)
  replog_need(PROTOC protoc)
endif()

if(REPLOG_PROGRAMS)
  replog_need_module(MICROHTTPD libmicrohttpd)
  replog_need_module(JANSSON jansson)
  find_package(ZLIB QUIET)
  replog_need(ZLIB_FOUND zlib)
  find_library(ROCKSDB_LIBRARY rocksdb)
  replog_need(ROCKSDB_LIBRARY RocksDB)
endif()

if(missing)
  list(JOIN missing ", " missing)
  if(NOT TARGET replog::xxhash OR REPLOG_PROGRAMS OR REPLOG_SHARED
     OR NOT REPLOG_CLIENT STREQUAL "AUTO")
    message(FATAL_ERROR "replog lacks the development files of: ${missing}. Install them, or "
                        "build fewer parts: see ${PROJECT_SOURCE_DIR}/docs/use/linking.md")
  endif()
  message(STATUS "replog: only replog::wal is available. For replog::replog, install: ${missing}")
  set(has_client OFF)
endif()
