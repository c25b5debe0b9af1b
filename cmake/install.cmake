# Installation: the two programs, the public headers, and two static libraries:
#   libreplog.a      the client library and the log (replog/client.h, replog/wal.h)
#   libreplog-wal.a  the log alone, for programs that need no cluster (replog/wal.h)
# A program links only one of them. replog.pc and replog-wal.pc list the dependencies of each for
# pkg-config. Each archive contains a single object file, in which only the public symbols
# (replog_*) are global. The other symbols therefore cannot conflict with those of a user's program.
# With REPLOG_SHARED, libreplog.so has the content of libreplog.a, and the symbols of replog.map.

# replog_public_library(NAME MODULE...): builds libNAME.a from the archives of the modules.
function(replog_public_library name)
  set(archives)
  foreach(module ${ARGN})
    list(APPEND archives $<TARGET_FILE:${module}>)
  endforeach()
  set(object ${CMAKE_BINARY_DIR}/lib/${name}.o)
  set(archive ${CMAKE_BINARY_DIR}/lib/lib${name}.a)
  add_custom_command(
    OUTPUT ${archive}
    COMMAND ${CMAKE_COMMAND} -E make_directory ${CMAKE_BINARY_DIR}/lib
    COMMAND ${CMAKE_LINKER} -r -o ${object} --whole-archive ${archives}
    COMMAND ${CMAKE_OBJCOPY} --wildcard --keep-global-symbol=replog_* ${object}
    COMMAND ${CMAKE_COMMAND} -E rm -f ${archive}
    COMMAND ${CMAKE_AR} qcs ${archive} ${object}
    DEPENDS ${ARGN}
    VERBATIM)
  add_custom_target(${name}_archive ALL DEPENDS ${archive})
  install(FILES ${archive} DESTINATION ${CMAKE_INSTALL_LIBDIR})
endfunction()

# replog_shared_library(MODULE...): builds libreplog.so from the objects of the modules.
function(replog_shared_library)
  set(map ${CMAKE_SOURCE_DIR}/cmake/replog.map)
  list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_OBJECTS:\\0>" OUTPUT_VARIABLE objects)
  add_library(replog_shared SHARED ${objects})
  target_link_libraries(replog_shared PRIVATE ${ARGN})
  # nodelete: the threads of the transport outlive the last client, so dlclose must keep the code.
  target_link_options(replog_shared PRIVATE
                      LINKER:--version-script=${map},--no-undefined-version,-z,defs,-z,nodelete)
  set_target_properties(replog_shared PROPERTIES OUTPUT_NAME replog VERSION ${PROJECT_VERSION}
                        SOVERSION 0 LINK_DEPENDS ${map}
                        LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib)
  install(TARGETS replog_shared)
endfunction()

# Writes and installs the files for find_package(replog).
function(replog_cmake_package)
  include(CMakePackageConfigHelpers)
  set(dir ${CMAKE_INSTALL_LIBDIR}/cmake/replog)
  set(config ${CMAKE_BINARY_DIR}/replog-config)
  configure_package_config_file(${CMAKE_SOURCE_DIR}/cmake/replog-config.cmake.in ${config}.cmake
    INSTALL_DESTINATION ${dir} PATH_VARS CMAKE_INSTALL_LIBDIR CMAKE_INSTALL_INCLUDEDIR)
  write_basic_package_version_file(${config}-version.cmake COMPATIBILITY SameMajorVersion)
  install(FILES ${config}.cmake ${config}-version.cmake DESTINATION ${dir})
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
  configure_file(${CMAKE_SOURCE_DIR}/cmake/replog.pc.in ${CMAKE_BINARY_DIR}/${name}.pc @ONLY)
  install(FILES ${CMAKE_BINARY_DIR}/${name}.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
endfunction()

# Builds with sanitizers or coverage are only for tests, so their libraries are not installed.
if(TARGET replog_client AND NOT REPLOG_SANITIZE AND NOT REPLOG_COVERAGE)
  set(wal_modules replog_wal replog_record replog_disk replog_base)
  set(client_modules replog_client replog_rpc replog_wire replog_proto ${wal_modules})
  set(client_requires "libnghttp2 libprotobuf-c libxxhash libssl libcrypto")
  set(wal_requires "libxxhash")
  replog_public_library(replog ${client_modules})
  replog_public_library(replog-wal ${wal_modules})
  if(REPLOG_SHARED)
    replog_shared_library(${client_modules})
  endif()
  replog_pkg_config(replog "Client of replog, a replicated write-ahead log" ${REPLOG_SHARED}
                    ${client_requires} "-lnng -lpthread")
  replog_pkg_config(replog-wal "replog's write-ahead log for one process" OFF ${wal_requires}
                    "-lpthread")
  replog_cmake_package()
  install(DIRECTORY ${CMAKE_SOURCE_DIR}/include/replog DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}
          FILES_MATCHING PATTERN "*.h")
  install(FILES ${CMAKE_SOURCE_DIR}/proto/replog.proto
          DESTINATION ${CMAKE_INSTALL_DATADIR}/replog)
endif()

foreach(program replogd replog)
  if(TARGET ${program})
    install(TARGETS ${program} RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR})
  endif()
endforeach()

# replog_unit(FILE CONFIG STATE SUFFIX COMMENT): writes and installs a unit of systemd.
function(replog_unit file config state suffix comment)
  set(UNIT_CONFIG ${config})
  set(UNIT_STATE ${state})
  set(UNIT_SUFFIX ${suffix})
  set(UNIT_COMMENT ${comment})
  configure_file(${CMAKE_SOURCE_DIR}/deploy/replogd.service.in ${CMAKE_BINARY_DIR}/${file} @ONLY)
  install(FILES ${CMAKE_BINARY_DIR}/${file} DESTINATION ${REPLOG_UNIT_DIR})
endfunction()
replog_unit(replogd.service replogd replog ""
            "The member with the settings /etc/replog/replogd.conf. Its data is in /var/lib/replog.")
replog_unit(replogd@.service %i replog-%i " (%i)"
            "One of several members on a machine: replogd@NAME has the settings /etc/replog/NAME.conf, and its data is in /var/lib/replog-NAME.")
install(FILES ${CMAKE_SOURCE_DIR}/deploy/replog.sysusers DESTINATION lib/sysusers.d
        RENAME replog.conf)
