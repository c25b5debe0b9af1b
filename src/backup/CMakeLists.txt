replog_module(backup replog_runs)
