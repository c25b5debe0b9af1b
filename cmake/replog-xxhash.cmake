# Defines replog::xxhash if xxHash is found, with or without pkg-config. The build and
# find_package(replog) both include this file.
find_package(PkgConfig QUIET)
if(PKG_CONFIG_FOUND)
  pkg_check_modules(replog_xxhash QUIET libxxhash)
endif()
find_library(REPLOG_XXHASH_LIBRARY xxhash HINTS ${replog_xxhash_LIBRARY_DIRS})
find_path(REPLOG_XXHASH_INCLUDE_DIR xxhash.h HINTS ${replog_xxhash_INCLUDE_DIRS})
if(REPLOG_XXHASH_LIBRARY AND REPLOG_XXHASH_INCLUDE_DIR AND NOT TARGET replog::xxhash)
  add_library(replog::xxhash UNKNOWN IMPORTED)
  set_target_properties(replog::xxhash PROPERTIES IMPORTED_LOCATION "${REPLOG_XXHASH_LIBRARY}"
                        INTERFACE_INCLUDE_DIRECTORIES "${REPLOG_XXHASH_INCLUDE_DIR}")
endif()
