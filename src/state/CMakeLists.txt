replog_module(state replog_wal replog_wire)
