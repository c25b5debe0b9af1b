replog_module(access replog_state OpenSSL::Crypto)
