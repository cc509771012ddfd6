package main

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// The characters of GBK, which Go's standard library does not have: a line for each first byte from 0x81, with a
// character for each second byte from 0x40, and U+FFFD where there is none. This Python prints it:
//
//	for a in range(0x81, 0xFF):
//	    print("".join(bytes([a, b]).decode("gbk", "replace")[0] for b in range(0x40, 0xFF)))
//
//go:embed gbk.txt
var gbkText string

const (
	firstLead, firstTrail, lastByte = 0x81, 0x40, 0xFE
	lineLength                      = lastByte - firstTrail + 2 // With its line feed.
)

// Most calls meet only ASCII, and never need the table.
var gbkTable = sync.OnceValue(func() []rune { return []rune(strings.ReplaceAll(gbkText, "\r", "")) })

// fromGBK returns a text in UTF-8. It must precede the parser of JSON, since a second byte can be that of a backslash.
func fromGBK(text []byte) []byte {
	decoded := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		char := rune(text[i])
		if char >= utf8.RuneSelf {
			char = utf8.RuneError
			if i+1 < len(text) && isPair(text[i], text[i+1]) {
				char = gbkTable()[int(text[i]-firstLead)*lineLength+int(text[i+1]-firstTrail)]
				i++
			}
		}
		decoded = utf8.AppendRune(decoded, char)
	}
	return decoded
}

func isPair(lead, trail byte) bool {
	return firstLead <= lead && lead <= lastByte && firstTrail <= trail && trail <= lastByte
}

// toGBK returns false for a text with a character that GBK does not have.
func toGBK(text string) (string, bool) {
	var encoded []byte
	for _, char := range text {
		if char < utf8.RuneSelf {
			encoded = append(encoded, byte(char))
			continue
		}
		place := slices.Index(gbkTable(), char)
		if place < 0 || char == utf8.RuneError {
			return "", false
		}
		encoded = append(encoded, byte(firstLead+place/lineLength), byte(firstTrail+place%lineLength))
	}
	return string(encoded), true
}
