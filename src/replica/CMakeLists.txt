replog_module(replica replog_core replog_rpc)
