# Installs the parts that were built: libraries with their headers and with files for pkg-config and
# find_package, and the programs with their units and documents.
include(GNUInstallDirs)

# Writes and installs the files for find_package(replog).
function(replog_cmake_package)
  include(CMakePackageConfigHelpers)
  set(dir ${CMAKE_INSTALL_LIBDIR}/cmake/replog)
  set(config ${PROJECT_BINARY_DIR}/replog-config)
  configure_package_config_file(${PROJECT_SOURCE_DIR}/cmake/replog-config.cmake.in ${config}.cmake
    INSTALL_DESTINATION ${dir} PATH_VARS CMAKE_INSTALL_LIBDIR CMAKE_INSTALL_INCLUDEDIR)
  write_basic_package_version_file(${config}-version.cmake COMPATIBILITY SameMajorVersion)
  install(FILES ${config}.cmake ${config}-version.cmake
                ${PROJECT_SOURCE_DIR}/cmake/replog-xxhash.cmake DESTINATION ${dir})
endfunction()

# replog_pkg_config(NAME DESCRIPTION IS_SHARED REQUIRES LIBS): writes and installs NAME.pc. REQUIRES
# and LIBS are the dependencies of the static library.
function(replog_pkg_config name description is_shared requires libs)
  set(PC_NAME ${name})
  set(PC_DESCRIPTION ${description})
  set(own "Libs: -L\${libdir} -l${name}")
  if(is_shared)
    set(PC_LINK "Requires.private: ${requires}\n${own}\nLibs.private: ${libs}")
  else()
    set(PC_LINK "Requires: ${requires}\n${own} ${libs}")
  endif()
  set(PC_PREFIX /usr)
  if(NOT CMAKE_INSTALL_PREFIX STREQUAL "/usr")
    # Relative to the directory of the .pc file, so that an installed tree can be moved.
    file(RELATIVE_PATH up /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
    set(PC_PREFIX "\${pcfiledir}/${up}")
  endif()
  configure_file(${PROJECT_SOURCE_DIR}/cmake/replog.pc.in ${PROJECT_BINARY_DIR}/${name}.pc @ONLY)
  install(FILES ${PROJECT_BINARY_DIR}/${name}.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
endfunction()

set(client_requires "libnghttp2 libprotobuf-c libxxhash libssl libcrypto")
if(TARGET replog-wal_archive)
  install(TARGETS replog-wal_archive)
  replog_pkg_config(replog-wal "replog's write-ahead log for one process" OFF libxxhash -lpthread)
  replog_cmake_package()
  install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/replog DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}
          FILES_MATCHING PATTERN "*.h")
endif()
if(TARGET replog_archive)
  install(TARGETS replog_archive)
  replog_pkg_config(replog "Client of replog, a replicated write-ahead log" ${REPLOG_SHARED}
                    ${client_requires} "-lnng -lpthread")
  install(FILES ${PROJECT_SOURCE_DIR}/proto/replog.proto
          DESTINATION ${CMAKE_INSTALL_DATADIR}/replog)
endif()
if(TARGET replog_shared)
  install(TARGETS replog_shared)
endif()

if(NOT REPLOG_PROGRAMS)
  return()
endif()
install(TARGETS replogd replog)
if(TARGET replog-import)
  install(TARGETS replog-import)
endif()

# replog_unit(FILE CONFIG STATE SUFFIX COMMENT): writes and installs a unit of systemd.
function(replog_unit file config state suffix comment)
  set(UNIT_CONFIG ${config})
  set(UNIT_STATE ${state})
  set(UNIT_SUFFIX ${suffix})
  set(UNIT_COMMENT ${comment})
  configure_file(${PROJECT_SOURCE_DIR}/deploy/replogd.service.in ${PROJECT_BINARY_DIR}/${file}
                 @ONLY)
  install(FILES ${PROJECT_BINARY_DIR}/${file} DESTINATION ${REPLOG_UNIT_DIR})
endfunction()
replog_unit(replogd.service replogd replog ""
            "The member with the settings /etc/replog/replogd.conf. Its data is in /var/lib/replog.")
replog_unit(replogd@.service %i replog-%i " (%i)"
            "One of several members on a machine: replogd@NAME has the settings /etc/replog/NAME.conf, and its data is in /var/lib/replog-NAME.")
install(FILES ${PROJECT_SOURCE_DIR}/deploy/replog.sysusers DESTINATION lib/sysusers.d
        RENAME replog.conf)

include(${CMAKE_CURRENT_LIST_DIR}/documentation.cmake)
