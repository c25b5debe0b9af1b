# The public libraries, in lib/. A program links only one of them.
#   replog::wal     libreplog-wal.a, the log alone (replog/wal.h)
#   replog::static  libreplog.a, the client library and the log (all headers of replog/)
#   replog::replog  the same; with REPLOG_SHARED libreplog.so, which has the symbols of replog.map
# Each archive contains a single object file, in which only the public symbols (replog_*) are
# global. The other symbols therefore cannot conflict with those of a user's program.

# Gives a library its name for users. Unlike an alias, an imported target allows a parent project
# to export its own libraries that link it.
function(replog_publish name target)
  target_include_directories(${target} INTERFACE ${PROJECT_SOURCE_DIR}/include)
  add_library(replog::${name} INTERFACE IMPORTED GLOBAL)
  target_link_libraries(replog::${name} INTERFACE ${target})
endfunction()

# replog_archive(NAME MODULE...): defines NAME_archive, which builds libNAME.a from the modules.
function(replog_archive name)
  list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_FILE:\\0>" OUTPUT_VARIABLE archives)
  set(object ${PROJECT_BINARY_DIR}/${name}-$<CONFIG>.o)
  add_custom_command(
    OUTPUT ${object}
    COMMAND ${CMAKE_LINKER} -r -o ${object} --whole-archive ${archives}
    COMMAND ${CMAKE_OBJCOPY} --wildcard --keep-global-symbol=replog_* ${object}
    DEPENDS ${ARGN}
    VERBATIM)
  add_library(${name}_archive STATIC ${on_demand} ${object})
  target_link_libraries(${name}_archive PRIVATE replog::xxhash Threads::Threads)
  set_target_properties(${name}_archive PROPERTIES OUTPUT_NAME ${name} DEBUG_POSTFIX ""
                        LINKER_LANGUAGE C ARCHIVE_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
endfunction()

# replog_shared_library(MODULE...): builds libreplog.so from the objects of the modules.
function(replog_shared_library)
  set(map ${PROJECT_SOURCE_DIR}/cmake/replog.map)
  list(TRANSFORM ARGN REPLACE ".+" "$<TARGET_OBJECTS:\\0>" OUTPUT_VARIABLE objects)
  add_library(replog_shared SHARED ${on_demand} ${objects})
  target_link_libraries(replog_shared PRIVATE ${ARGN})
  # nodelete: the threads of the transport outlive the last client, so dlclose must keep the code.
  target_link_options(replog_shared PRIVATE
                      LINKER:--version-script=${map},--no-undefined-version,-z,defs,-z,nodelete)
  set_target_properties(replog_shared PROPERTIES OUTPUT_NAME replog DEBUG_POSTFIX ""
                        VERSION 1.${PROJECT_VERSION} SOVERSION 1 LINK_DEPENDS ${map}
                        LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib)
  set_target_properties(${ARGN} PROPERTIES C_VISIBILITY_PRESET default)
endfunction()

set(modules replog_wal replog_record replog_disk replog_base)
replog_archive(replog-wal ${modules})
replog_publish(wal replog-wal_archive)

if(has_client)
  # src/rpc is compiled twice: its thread-local variable is slower in position-independent code,
  # and replogd uses it for each message.
  get_target_property(rpc_sources replog_rpc SOURCES)
  get_target_property(rpc_needs replog_rpc LINK_LIBRARIES)
  add_library(replog_rpc_pic STATIC ${on_demand} ${rpc_sources})
  target_link_libraries(replog_rpc_pic PRIVATE ${rpc_needs})

  list(PREPEND modules replog_client replog_rpc_pic replog_wire replog_proto)
  replog_archive(replog ${modules})
  target_link_libraries(replog_archive PRIVATE nng::nng PkgConfig::NGHTTP2 PkgConfig::PROTOBUF_C
                                               OpenSSL::SSL)
  replog_publish(static replog_archive)
  if(REPLOG_SHARED)
    replog_shared_library(${modules})
    replog_publish(replog replog_shared)
  else()
    replog_publish(replog replog_archive)
  endif()
endif()

# The archives can be linked into plugins. Without interposition, calls within a file are inlined as
# in a program. objcopy cannot hide the symbols of objects for link-time optimization.
set_target_properties(${modules} PROPERTIES POSITION_INDEPENDENT_CODE ON)
set_property(TARGET ${modules} APPEND PROPERTY COMPILE_OPTIONS -fno-semantic-interposition -fno-lto)
