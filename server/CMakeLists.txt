# replogd. All files except main.c are in a library, so that unit tests can link them.
file(GLOB_RECURSE server_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
list(REMOVE_ITEM server_sources ${CMAKE_CURRENT_SOURCE_DIR}/main.c)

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
         replog_proto
         PkgConfig::CURL PkgConfig::EXPAT PkgConfig::JANSSON PkgConfig::MICROHTTPD ZLIB::ZLIB
         PkgConfig::PCRE2 OpenSSL::Crypto Threads::Threads
  PRIVATE replog_options)

add_executable(replogd main.c)
target_link_libraries(replogd PRIVATE replog_server replog_options)
