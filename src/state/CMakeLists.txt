replog_module(state replog_wal replog_store replog_wire)
