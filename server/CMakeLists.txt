# replogd. All files except main.c are in a library, so that unit tests can link them.
file(GLOB_RECURSE server_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
list(REMOVE_ITEM server_sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c
                                ${CMAKE_CURRENT_SOURCE_DIR}/kafka/patterns/pattern.c)

# The flags of RE2 must reach no file of C.
add_library(replog_regex STATIC kafka/patterns/regex.cc)
target_include_directories(replog_regex PUBLIC ${PROJECT_SOURCE_DIR})
target_link_libraries(replog_regex PRIVATE PkgConfig::RE2 replog_options)
set_target_properties(replog_regex PROPERTIES CXX_STANDARD 23 CXX_STANDARD_REQUIRED ON
                                              CXX_EXTENSIONS OFF CXX_SCAN_FOR_MODULES OFF)
add_library(replog_patterns STATIC kafka/patterns/pattern.c) # also for replog-import
target_link_libraries(replog_patterns PUBLIC replog_regex replog_base PRIVATE replog_options)

set(page ${CMAKE_CURRENT_SOURCE_DIR}/page)
file(GLOB_RECURSE page_names CONFIGURE_DEPENDS RELATIVE ${page}
  ${page}/*.html ${page}/*.css ${page}/*.js ${page}/LICENSE)
list(TRANSFORM page_names PREPEND ${page}/ OUTPUT_VARIABLE page_paths)
set(page_table ${CMAKE_CURRENT_BINARY_DIR}/page_files.c)
add_custom_command(OUTPUT ${page_table}
  COMMAND ${CMAKE_COMMAND} -DOUTPUT=${page_table} "-DNAMES=${page_names}"
          -P ${PROJECT_SOURCE_DIR}/cmake/embed.cmake
  DEPENDS ${page_paths} ${PROJECT_SOURCE_DIR}/cmake/embed.cmake
  WORKING_DIRECTORY ${page} VERBATIM)

add_library(replog_server STATIC ${server_sources} ${page_table})
target_include_directories(replog_server PUBLIC ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/src)
target_link_libraries(replog_server
  PUBLIC replog_access replog_backup replog_kafka replog_replica replog_rpc replog_store replog_wal replog_base
         replog_patterns replog_proto replog_recover
         PkgConfig::CURL PkgConfig::EXPAT PkgConfig::JANSSON PkgConfig::MICROHTTPD ZLIB::ZLIB
         OpenSSL::Crypto Threads::Threads
  PRIVATE replog_options)

add_executable(replogd main.c)
target_link_libraries(replogd PRIVATE replog_server replog_options)
