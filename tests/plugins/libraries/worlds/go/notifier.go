// A notifier that sends as a library does: it retries after the status 502, and returns an error that hides its cause.
package main

import (
	"errors"

	"portolan/host"
	"portolan/notify"
)

type chat struct{ URL string }

func init() { notify.Register(&chat{}) }

func main() {}

func (c *chat) Describe() (notify.Service, error) { return notify.Service{Grouped: true}, nil }

func (c *chat) Deliver(notify.Notification) error {
	response, err := host.Send("POST", c.URL, nil, nil)
	if response.Status == 502 {
		response, err = host.Send("POST", c.URL, nil, nil)
	}
	if err != nil || response.Status >= 300 {
		return errors.New("an error that hides its cause")
	}
	return nil
}
