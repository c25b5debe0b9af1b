# Writes the table page_files of server/http/page.h. Run as a script, in the directory of the files:
#   cmake -DOUTPUT=FILE.c "-DNAMES=index.html;..." -P embed.cmake
set(type.html text/html)
set(type.css text/css)
set(type.js text/javascript)
set(type text/plain) # no extension

set(rows "")
foreach(name IN LISTS NAMES)
  get_filename_component(extension ${name} LAST_EXT)
  file(SIZE ${name} size_bytes)
  file(READ ${name} hex HEX)
  string(REGEX REPLACE "(..)" "0x\\1," bytes "${hex}")
  string(APPEND rows "{\"/${name}\", \"${type${extension}}; charset=utf-8\", "
                     "(const unsigned char[]){${bytes}}, ${size_bytes}},\n")
endforeach()
file(WRITE ${OUTPUT}
  "#include \"server/http/page.h\"\n\nconst struct page_file page_files[] = {\n${rows}{0}};\n")
