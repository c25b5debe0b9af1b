replog_module(disk replog_base)
