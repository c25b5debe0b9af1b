replog_module(record replog_base)
