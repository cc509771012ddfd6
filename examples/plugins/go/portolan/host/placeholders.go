//go:build !nonethttp

package host

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"strings"
	"sync"
)

// placeholders has the name of the credential for each placeholder of this call.
var placeholders sync.Map

// Placeholder returns a random text that stands for a credential until this call ends. Give it to a library in place of
// the secret: Transport has the daemon put the credential into headers, Basic authentication, the URL and the body.
// From then on, {{name}} is ordinary text for Transport.
func Placeholder(name string) string {
	random := make([]byte, 16)
	rand.Read(random)
	text := hex.EncodeToString(random)
	placeholders.Store(text, name)
	return text
}

func hasPlaceholders() bool {
	for range placeholders.Range {
		return true
	}
	return false
}

// cut splits a text around one of its placeholders. The name is empty if there is none.
func cut(text string) (before, name, after string) {
	for placeholder, name := range placeholders.Range {
		if before, after, found := strings.Cut(text, placeholder.(string)); found {
			return before, name.(string), after
		}
	}
	return text, "", ""
}

// Parts splits a text at its placeholders, for a request or for HMAC and Digest.
func Parts(text string, encoding Encoding) []Part {
	before, name, after := cut(text)
	if name == "" {
		return []Part{Bytes([]byte(text))}
	}
	return append(append(Parts(before, encoding), Secret(name, encoding)), Parts(after, encoding)...)
}

func headerParts(value string) ([]Part, error) {
	scheme, encoded, _ := strings.Cut(value, " ")
	pair, _ := base64.StdEncoding.DecodeString(encoded)
	before, name, after := cut(string(pair))
	if !strings.EqualFold(scheme, "basic") || name == "" {
		return Parts(value, Raw), nil
	}
	if before+after == "" {
		return []Part{Text("Basic "), Secret(name, Base64)}, nil
	}
	var words [2]Word
	for index, text := range strings.SplitN(string(pair), ":", 2) {
		switch before, name, after := cut(text); {
		case name == "":
			words[index] = Word{false, text}
		case before+after == "":
			words[index] = Word{true, name}
		default:
			return nil, &Error{Invalid, "in Basic authentication, a credential must be the whole user or password"}
		}
	}
	return []Part{Text("Basic "), BasicPair(words[0], words[1])}, nil
}

func bodyEncoding(kind, body string) Encoding {
	// Many libraries send JSON without saying so.
	if strings.Contains(kind, "json") || strings.IndexAny(strings.TrimSpace(body), "{[") == 0 {
		return JSON
	}
	if strings.Contains(kind, "urlencoded") {
		return Form
	}
	return Raw
}

func sendWithPlaceholders(request *http.Request, url string, headers []Header, body string) (*http.Response, error) {
	var split []partsHeader
	for _, header := range headers {
		value, err := headerParts(header.Value)
		if err != nil {
			return nil, err
		}
		split = append(split, partsHeader{header.Name, value})
	}
	encoding := bodyEncoding(request.Header.Get("Content-Type"), body)
	return exchange(httpSendParts, request.Method, Parts(url, Form), split, Parts(body, encoding))
}
