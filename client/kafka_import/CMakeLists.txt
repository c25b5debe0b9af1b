# replog-import: moves topics from Kafka. Only this program needs librdkafka.
add_library(replog_properties STATIC net/key_store.c net/properties.c net/trust_store.c)
target_link_libraries(replog_properties PUBLIC replog_base OpenSSL::SSL PRIVATE replog_options)
target_include_directories(replog_properties PUBLIC ${PROJECT_SOURCE_DIR})
add_library(replog_selection STATIC selection.c)
target_link_libraries(replog_selection PUBLIC replog_base PRIVATE replog_options)
target_include_directories(replog_selection PUBLIC ${PROJECT_SOURCE_DIR})

pkg_check_modules(RDKAFKA QUIET IMPORTED_TARGET rdkafka>=2.0.2)
if(NOT RDKAFKA_FOUND)
  message(STATUS "no librdkafka 2.0.2 or later (librdkafka-dev): built without replog-import")
  return()
endif()
add_executable(replog-import acls.c checks.c compare.c connection.c defaults.c group_list.c groups.c
                             import.c main.c plan.c quotas.c run.c sight.c source.c target.c
                             topic_settings.c transfer.c unread.c)
target_sources(replog-import PRIVATE net/brokers.c net/link.c net/login.c net/security.c)
target_link_libraries(replog-import PRIVATE replog_cli replog_patterns replog_properties
                                            replog_selection PkgConfig::RDKAFKA replog_options)
