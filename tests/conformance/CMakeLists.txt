add_executable(conformance_driver driver.c driver_jobs.c)
target_link_libraries(conformance_driver PRIVATE replog_client replog_options)
set_target_properties(conformance_driver PROPERTIES
                      RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)

foreach(name ending reusing)
  add_executable(conformance_${name} ${name}.c)
  target_link_libraries(conformance_${name} PRIVATE replog_client replog_options)
  set_target_properties(conformance_${name} PROPERTIES
                        RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/tests)
endforeach()
