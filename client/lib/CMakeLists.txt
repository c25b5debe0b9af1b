# libreplog: the client library.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.c)
add_library(replog_client STATIC ${sources})
target_link_libraries(replog_client PUBLIC replog_base replog_wire replog_rpc Threads::Threads
                      PRIVATE replog_options)
target_include_directories(replog_client BEFORE PUBLIC
  ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/include)
