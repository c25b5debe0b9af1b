# replog: the command line, with the load generator. replog-import uses some of its parts.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*/*.c)
add_library(replog_cli STATIC ${sources})
target_link_libraries(replog_cli PUBLIC replog_client replog_access replog_backup replog_kafka
                                        replog_wal OpenSSL::Crypto PkgConfig::YAJL
                                 PRIVATE replog_options)
add_executable(replog main.c)
target_link_libraries(replog PRIVATE replog_cli replog_options)
