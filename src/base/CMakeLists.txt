replog_module(base replog::xxhash Threads::Threads)
