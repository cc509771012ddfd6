// Replaces the example's list of zones with requests such as a vendor's library makes.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"portolan/host"
	"portolan/records"
)

type withLibrary struct{ provider }

// This runs after the init of example.go, since files go by name.
func init() { records.Register(&withLibrary{}) }

func (p *withLibrary) ListZones() ([]string, error) {
	key := host.Placeholder("token")
	fmt.Println("placeholder", key)
	client, form := &http.Client{}, url.Values{"key": {key}}.Encode()

	request, _ := http.NewRequest("POST", p.URL+"?"+form, strings.NewReader(`{"key": "`+key+`"}`))
	request.Header.Set("X-Key", "Key "+key+" {{token}}")
	request.Header.Set("Connection", "close")
	if _, err := client.Do(request); err != nil {
		return nil, err
	}

	request, _ = http.NewRequest("POST", p.URL, strings.NewReader(form))
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.SetBasicAuth("ann", key)
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusTooManyRequests {
		return nil, errors.New("an error that hides its cause")
	}
	if response.StatusCode != http.StatusOK {
		return nil, records.Refused(response)
	}
	var answer struct{ Zones []string }
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.Zones, err
}
