//go:build !nonethttp

package records

import (
	"io"
	"net/http"
)

// Refused returns a *Refusal with the status of a response, and the start of its body.
func Refused(response *http.Response) error {
	// The status matters, however much of the body can be read.
	message, _ := io.ReadAll(io.LimitReader(response.Body, 4096))
	return &Refusal{uint16(response.StatusCode), string(message), response.Header.Get("Retry-After")}
}
