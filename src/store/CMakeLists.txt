replog_module(store replog_base replog_disk)
target_link_libraries(replog_store PRIVATE ${ROCKSDB_LIBRARY})
