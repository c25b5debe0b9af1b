replog_module(wal replog_record replog_disk)
