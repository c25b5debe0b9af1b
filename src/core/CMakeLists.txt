replog_module(core replog_raft replog_state)
