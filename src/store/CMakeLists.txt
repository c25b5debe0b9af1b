replog_module(store replog_base replog_disk)
target_link_libraries(replog_store PRIVATE ${ROCKSDB_LIBRARY})

add_library(replog_table STATIC rocksdb_table.cc)
target_include_directories(replog_table PRIVATE ${PROJECT_SOURCE_DIR}/src)
target_link_libraries(replog_table PRIVATE ${ROCKSDB_LIBRARY} replog_options)
set_target_properties(replog_table PROPERTIES CXX_STANDARD 23 CXX_STANDARD_REQUIRED ON
                                              CXX_EXTENSIONS OFF CXX_SCAN_FOR_MODULES OFF)
target_link_libraries(replog_store PRIVATE replog_table)

# The name of the library's file has its version. An unknown one is not trusted (rocksdb_iterator.c).
file(REAL_PATH ${ROCKSDB_LIBRARY} rocksdb_file)
set(hides_errors 1)
if(rocksdb_file MATCHES "\\.so\\.([0-9.]+)$" AND CMAKE_MATCH_1 VERSION_GREATER_EQUAL 8.7)
  set(hides_errors 0)
endif()
target_compile_definitions(replog_store PRIVATE ROCKSDB_HIDES_ERRORS=${hides_errors})
