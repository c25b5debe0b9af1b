replog_module(kafka replog_record replog_base PkgConfig::ISAL PkgConfig::LZ4 PkgConfig::ZSTD
              ${SNAPPY_LIBRARY} ZLIB::ZLIB)
