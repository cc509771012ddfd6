//go:build !nonethttp

package host

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"runtime"
	"slices"
)

func init() {
	if runtime.GOARCH == "wasm" {
		http.DefaultTransport = Transport{}
	}
}

// hopHeaders are set by the daemon itself.
var hopHeaders = []string{"Host", "Content-Length", "Transfer-Encoding", "Connection", "Te", "Expect"}

// Transport sends requests through the daemon, to granted hosts. In a header value, {{name}} stands for the
// credential of that name. In the sandbox, it is http.DefaultTransport.
type Transport struct{}

// RoundTrip implements http.RoundTripper. It returns when the whole response has arrived, or with an *Error.
func (Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	var body []byte
	var err error
	if request.Body != nil {
		defer request.Body.Close()
		body, err = io.ReadAll(request.Body)
	}
	if err == nil {
		err = request.Context().Err()
	}
	if err != nil {
		return nil, &Error{NotSent, err.Error()}
	}
	var headers []Header
	for _, name := range slices.Sorted(maps.Keys(request.Header)) {
		if slices.Contains(hopHeaders, name) {
			continue
		}
		for _, value := range request.Header[name] {
			headers = append(headers, Header{name, value})
		}
	}
	// http.Client has made a header of the user, and a fragment is never sent.
	url := *request.URL
	url.User, url.Fragment = nil, ""
	var response *http.Response
	if hasPlaceholders() {
		response, err = sendWithPlaceholders(request, url.String(), headers, string(body))
	} else {
		response, err = exchange(httpSend, request.Method, url.String(), headers, body)
	}
	if err == nil {
		response.Request = request
	}
	return response, err
}

// PartsRequest has credentials in any place that the manifest allows. {{name}} means nothing in it.
type PartsRequest struct {
	Method string
	URL    []Part
	Header map[string][]Part
	Body   []Part
}

type partsHeader struct {
	name  string
	value []Part
}

// SendParts sends a request that the daemon puts together.
func SendParts(request PartsRequest) (*http.Response, error) {
	var headers []partsHeader
	for _, name := range slices.Sorted(maps.Keys(request.Header)) {
		headers = append(headers, partsHeader{name, request.Header[name]})
	}
	return exchange(httpSendParts, request.Method, request.URL, headers, request.Body)
}

// ReadBody returns the rest of a response's body. Unlike io.ReadAll, it needs no memory for that in the sandbox.
func ReadBody(response *http.Response) ([]byte, error) {
	if body, ok := response.Body.(wholeBody); ok {
		return body.Next(body.Len()), nil
	}
	return io.ReadAll(response.Body)
}

type wholeBody struct{ *bytes.Buffer }

func (wholeBody) Close() error { return nil }

func exchange(function any, method string, url, headers, body any) (*http.Response, error) {
	answer, err := send(function, method, url, headers, body)
	if err != nil {
		return nil, err
	}
	response := &http.Response{
		Status:        fmt.Sprint(answer.Status, " ", http.StatusText(int(answer.Status))),
		StatusCode:    int(answer.Status),
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        http.Header{},
		Body:          wholeBody{bytes.NewBuffer(answer.Body)},
		ContentLength: int64(len(answer.Body)),
	}
	for _, it := range answer.Headers {
		response.Header.Add(it.Name, it.Value)
	}
	return response, nil
}
