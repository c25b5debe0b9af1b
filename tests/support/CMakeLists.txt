# Code for several kinds of tests: a disk and a store in memory.
add_library(test_support STATIC disk_mem.c disk_mem_inode.c store_mem.c)
target_link_libraries(test_support PUBLIC replog_base PRIVATE replog_options)
target_include_directories(test_support PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/src)
