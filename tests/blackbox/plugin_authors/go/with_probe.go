// Added to a new provider, this uses every function of the host when it lists zones, and prints what it gets.
package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"portolan/host"
	"portolan/log"
	"portolan/records"
)

type probe struct{ provider }

// It runs after the one in provider.go, since files go by name.
func init() { records.Register(&probe{}) }

func (p *probe) ListZones() ([]string, error) {
	log.Warn("probing", "attempt", 1)

	host.CachePut("key", "välue", time.Minute)
	value, _ := host.CacheGet("key")
	_, hasOther := host.CacheGet("other")
	fmt.Println("cache:", value, hasOther)

	host.Forget("session")
	fmt.Println("credentials:", host.Credentials())
	token, text := host.Secret("token", host.Raw), host.Text("what do ya want for nothing?")
	step := host.HMACStep{Message: []host.Part{text}, Encoding: host.Hex}
	mac, err := host.HMAC(host.SHA256, []host.Part{token}, step)
	fmt.Println("hmac:", string(mac), err)
	mac, err = host.HMACMD5([]host.Part{host.Text("Jefe")}, step)
	fmt.Println("hmac-md5:", string(mac), err)
	digest, err := host.Digest(host.SHA256, host.Text("a"), host.Bytes([]byte{0xff}))
	want := sha256.Sum256([]byte("a\xff"))
	fmt.Println("digest:", string(digest) == string(want[:]), err)
	var refused *host.Error
	_, err = host.Sign("token", host.ES256, []byte("data"))
	fmt.Println("sign:", errors.As(err, &refused) && refused.Kind == host.Denied)

	slept := make(chan bool)
	go func() {
		time.Sleep(time.Millisecond)
		slept <- true
	}()
	fmt.Println("goroutine:", <-slept)
	client := http.Client{Timeout: time.Minute}
	if _, err := client.Head(p.URL + "/zones"); err != nil {
		return nil, fmt.Errorf("wrapped: %w", err)
	}

	pair := host.BasicPair(host.Word{Text: "user"}, host.Word{IsCredential: true, Text: "token"})
	response, err := host.SendParts(host.PartsRequest{
		Method: http.MethodPost,
		URL:    []host.Part{host.Text(p.URL + "/login")},
		Header: map[string][]host.Part{"Authorization": {host.Text("Basic "), pair}},
		Body:   []host.Part{host.Text("key="), host.Secret("token", host.Hex)},
	})
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	fmt.Println("parts:", response.Status, response.Header.Get("Content-Type"), string(body), err)
	return p.provider.ListZones()
}
