// A notifier for the chat in chat.py. wit/notify.wit says what each method does.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"portolan/host"
	"portolan/notify"
)

// chat has the settings, as manifest.json describes them.
type chat struct {
	URL string `json:"url"`
}

func init() { notify.Register(&chat{}) }

// A plugin needs a main function, which never runs.
func main() {}

func (c *chat) Describe() (notify.Service, error) {
	maxText := uint32(1000)
	return notify.Service{Grouped: true, Pace: &notify.Pace{Burst: 5, IntervalMs: 1000}, MaxTextBytes: &maxText}, nil
}

func (c *chat) Deliver(notification notify.Notification) error {
	// The daemon replaces {{token}} with the credential of that name.
	headers := []host.Header{
		{Name: "authorization", Value: "Bearer {{token}}"},
		{Name: "content-type", Value: "application/json"},
	}
	// If your service finds markup or mentions in a text, escape them here.
	body, err := json.Marshal(map[string]string{"text": notification.Text})
	if err != nil {
		return notify.Permanent(err.Error())
	}
	response, err := host.Send("POST", c.URL+"/messages", headers, body)
	// Some services report errors with the status 200. For those, read the body, too.
	if err != nil || response.Status < 300 {
		return err
	}
	message := fmt.Sprintf("the chat answers %d: %s", response.Status, response.Body)
	switch {
	case response.Status == 429:
		seconds, _ := strconv.Atoi(response.Header("retry-after"))
		return notify.Throttled{Message: message, RetryAfter: time.Duration(min(seconds, 3600)) * time.Second}
	case response.Status == 408 || response.Status == 503:
		return notify.Transient(message)
	case response.Status >= 500:
		return errors.New(message)
	}
	return notify.Permanent(message)
}
