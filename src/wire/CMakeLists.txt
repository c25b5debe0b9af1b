# Uses only the message types of raft/, and therefore does not link that module.
replog_module(wire replog_record replog_proto)
