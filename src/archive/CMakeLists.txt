replog_module(objects replog_backup)
