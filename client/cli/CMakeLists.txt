# replog: the command line, with the load generator.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_executable(replog ${sources})
target_link_libraries(replog PRIVATE replog_client replog_access replog_backup replog_kafka
                                     replog_wal OpenSSL::Crypto PkgConfig::JANSSON replog_options)
