replog_module(runs replog_state)
target_link_libraries(replog_runs PRIVATE PkgConfig::LZ4)
