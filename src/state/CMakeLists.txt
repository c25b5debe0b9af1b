replog_module(state replog_kafka replog_wal replog_wire)
