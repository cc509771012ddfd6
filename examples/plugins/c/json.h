// As much JSON as this example needs; use a library for a real service. A value is a pointer into a text that ends
// with a zero. Every function takes NULL for a missing value.

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *json_start(const char *at) { return at + strspn(at, " \t\r\n,:"); }

// What follows a value; NULL if the text ends within it.
static const char *json_skip(const char *at) {
  if (!at || !*at) return NULL;
  if (*at == '"') {
    for (at++; *at && *at != '"'; at++) at += *at == '\\' && at[1];
  } else if (*at == '[' || *at == '{') {
    for (at = json_start(at + 1); at && *at != ']' && *at != '}';) at = json_skip(at);
  } else {
    at += strcspn(at + 1, ",]}");
  }
  return at && *at ? json_start(at + 1) : NULL;
}

static const char *json_item(const char *at) { return at && !strchr("]}", *at) ? at : NULL; }

// The items of an array, or the names and values of an object in turn.
static const char *json_first(const char *at) {
  return at && (*at == '[' || *at == '{') ? json_item(json_start(at + 1)) : NULL;
}
static const char *json_next(const char *at) { return json_item(json_skip(at)); }

// A copy of a string without its escapes; NULL for any other value, and for \u beyond ASCII.
static char *json_string(const char *at) {
  if (!json_skip(at) || *at != '"') return NULL;
  char *text = calloc(json_skip(at) - at, 1), *end = text;
  for (at++; *at != '"'; at++) {
    unsigned code = (unsigned char)*at;
    if (code == '\\') {
      const char *escape = strchr("b\bf\fn\nr\rt\t", code = *++at);
      if (escape) code = escape[1];
      if (*at == 'u') {
        if (strspn(at + 1, "0123456789abcdefABCDEF") < 4 || !sscanf(at + 1, "%4x", &code) || code > 127) return NULL;
        at += 4;
      }
    }
    *end++ = code;
  }
  return text;
}

static const char *json_field(const char *object, const char *name) {
  for (const char *at = json_first(object); at; at = json_next(json_next(at))) {
    const char *found = json_string(at);
    if (found && !strcmp(found, name)) return json_next(at);
  }
  return NULL;
}

// For the inside of a string. The daemon's contents have no control characters.
static char *json_escape(const char *text) {
  char *escaped = calloc(strlen(text) + 1, 2), *end = escaped;
  for (; *text; *end++ = *text++) {
    if (*text == '"' || *text == '\\') *end++ = '\\';
  }
  return escaped;
}
