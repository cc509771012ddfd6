package main

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// gbkText is the character table of GBK, which Go's standard library lacks. It has a line for each first byte from
// 0x81, with a character for each second byte from 0x40, and U+FFFD for unassigned pairs. This Python code prints it:
//
//	for a in range(0x81, 0xFF):
//	    print("".join(bytes([a, b]).decode("gbk", "replace")[0] for b in range(0x40, 0xFF)))
//
//go:embed gbk.txt
var gbkText string

const (
	firstLead, firstTrail, lastByte = 0x81, 0x40, 0xFE
	lineLength                      = lastByte - firstTrail + 2 // The length of a table line, with its line feed.
)

// gbkTable builds the GBK table on first use, because most calls handle only ASCII and never need it.
var gbkTable = sync.OnceValue(func() []rune { return []rune(strings.ReplaceAll(gbkText, "\r", "")) })

// fromGBK converts GBK to UTF-8. Call it before parsing JSON, because the second byte of a GBK character can equal a
// backslash.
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

// toGBK converts UTF-8 to GBK. It returns false if the text has a character that GBK lacks.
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
