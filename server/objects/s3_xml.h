/* s3_xml.h: reads the XML in the replies of S3, with expat. Safe for any input. */
#ifndef SERVER_OBJECTS_S3_XML_H
#define SERVER_OBJECTS_S3_XML_H

#include "base/bytes.h"

enum { S3_XML_TEXT_BYTES = 16384 };

/* Calls `take` with the name and the text of each element that has no children. Returns false if
 * the document is malformed, has a DTD or a longer text, or its root has another name. With
 * `root` NULL, any name is right. */
bool s3_xml_read(struct slice document, const char *root,
                 void (*take)(void *user, const char *name, const char *text), void *user);

#endif
