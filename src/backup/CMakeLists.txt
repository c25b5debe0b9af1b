replog_module(backup replog_state)
