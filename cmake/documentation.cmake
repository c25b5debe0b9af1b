# Documents, manual pages and completion for bash: see deploy/manual/README.md.

install(FILES ${PROJECT_SOURCE_DIR}/deploy/replogd.conf.example
              ${PROJECT_SOURCE_DIR}/deploy/access.conf.example
        DESTINATION ${CMAKE_INSTALL_DOCDIR})
if(NOT REPLOG_DOCUMENTATION OR REPLOG_SANITIZE OR REPLOG_FUZZ OR REPLOG_COVERAGE)
  return()
endif()

find_program(REPLOG_PYTHON python3 REQUIRED)
block()
  set(output ${PROJECT_BINARY_DIR}/documentation)
  set(generate ${REPLOG_PYTHON} -B ${PROJECT_SOURCE_DIR}/deploy/manual/generate.py ${output}
               --version ${PROJECT_VERSION} --docdir ${CMAKE_INSTALL_FULL_DOCDIR})
  install(DIRECTORY ${output}/doc/ DESTINATION ${CMAKE_INSTALL_DOCDIR})
  if(NOT CMAKE_CROSSCOMPILING)
    list(APPEND generate --bin $<TARGET_FILE_DIR:replog>)
    install(DIRECTORY ${output}/man/ DESTINATION ${CMAKE_INSTALL_MANDIR})
    install(DIRECTORY ${output}/completions DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion)
  endif()
  # Runs in every build, because a link can make any file of the tree an input.
  add_custom_target(documentation ALL COMMAND ${generate} COMMENT "Updating the documentation"
                    VERBATIM)
  add_dependencies(documentation replog replogd)
  if(TARGET replog-import)
    add_dependencies(documentation replog-import)
  endif()
endblock()
