# The workers of queues.py. They use only the public library, like a user's program.
add_executable(bench-workers workers.c)
target_include_directories(bench-workers PRIVATE ${CMAKE_SOURCE_DIR})
target_link_libraries(bench-workers PRIVATE replog_client replog_options)
set_target_properties(bench-workers PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
