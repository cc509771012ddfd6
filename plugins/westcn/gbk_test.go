package main

import (
	"testing"
	"unicode/utf8"
)

// FuzzGBK checks that any bytes decode to valid UTF-8, and that text without unknown characters encodes back to the
// same bytes.
func FuzzGBK(f *testing.F) {
	for _, seed := range []string{"", "a\\", "\xb5\xe7\xd0\xc5", "\x81\\", "\xfe\xfe", "\x81", "\xff\x80"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		text := string(fromGBK(input))
		if !utf8.ValidString(text) {
			t.Fatalf("%q decodes to %q", input, text)
		}
		if encoded, ok := toGBK(text); ok && encoded != string(input) {
			t.Fatalf("%q decodes to %q, which encodes to %q", input, text, encoded)
		}
	})
}
