package main

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"portolan/host"
	"portolan/records"
)

// client calls West.cn's API with the account's settings, which manifest.json describes.
type client struct {
	Username string `json:"username"`
	Endpoint string `json:"endpoint"`
}

// number is a number that the service may write as a string.
type number uint64

func (n *number) UnmarshalJSON(text []byte) error {
	digits := string(bytes.Trim(text, `"`))
	if digits == "" || digits == "null" {
		return nil
	}
	value, err := strconv.ParseUint(digits, 10, 64)
	*n = number(value)
	return err
}

func (n number) String() string { return strconv.FormatUint(uint64(n), 10) }

// call sends one API action, and decodes the reply's data into answer, unless answer is nil.
func (c *client) call(action string, form url.Values, answer any) error {
	now := strconv.FormatInt(time.Now().UnixMilli(), 10)
	// The user name is hashed in UTF-8, but sent in GBK.
	token, err := host.MD5(host.Text(c.Username), host.Secret("api-password", host.Raw), host.Text(now))
	if err != nil {
		return err
	}
	username, _ := toGBK(c.Username)
	form.Set("username", username)
	form.Set("time", now)
	form.Set("token", hex.EncodeToString(token))

	origin := strings.TrimRight(cmp.Or(c.Endpoint, "https://api.west.cn"), "/")
	headers := []host.Header{{Name: "content-type", Value: "application/x-www-form-urlencoded"}}
	response, err := host.Send("POST", origin+"/api/v2/domain/?act="+action, headers, []byte(form.Encode()))
	if err != nil {
		return err
	}
	body := fromGBK(response.Body)
	if response.Status != 200 {
		message := fmt.Sprintf("%s: %.300s", action, body)
		return &records.Refusal{Status: response.Status, Message: message, RetryAfter: response.Header("retry-after")}
	}
	var reply struct {
		Result, Errcode number
		Msg             string
		Data            json.RawMessage
	}
	err = json.Unmarshal(body, &reply)
	if err == nil && reply.Result != 200 {
		message := fmt.Sprintf("%s: %s (result %d, errcode %d)", action, reply.Msg, reply.Result, reply.Errcode)
		return refusal(reply.Msg, message)
	}
	if err == nil && answer != nil {
		err = json.Unmarshal(reply.Data, answer)
	}
	if err != nil {
		return fmt.Errorf("%s: the reply is not the JSON that was expected: %w", action, err)
	}
	return nil
}

// failures maps words in West.cn's error messages to HTTP statuses, because all known errors have the same codes. The
// first match counts.
var failures = []struct {
	status uint16
	words  []string
	advice string
}{
	{429, []string{"频繁"}, ""},
	{401, []string{"token", "帐户", "账户", "密码", "授权"}, "; check the user name, the API password and the allowed addresses"},
	{409, []string{"已存在", "冲突", "重复"}, ""},
	{404, []string{"不存在"}, ""},
}

func refusal(words, message string) error {
	for _, failure := range failures {
		for _, word := range failure.words {
			if strings.Contains(words, word) {
				return &records.Refusal{Status: failure.status, Message: message + failure.advice}
			}
		}
	}
	return &records.Refusal{Status: 500, Message: message}
}

const pageSize = 100

// page is one page of a list response.
type page[T any] struct {
	Items      []T
	Total      *number
	TotalPages number
	hasNext    bool
}

// list reads one page of a list. index counts from 1, and is sent in the form field that parameter names, because that
// field differs between actions.
func list[T any](c *client, action string, form url.Values, parameter string, index int) (found page[T], err error) {
	form.Set(parameter, strconv.Itoa(index))
	form.Set("limit", strconv.Itoa(pageSize))
	if err := c.call(action, form, &found); err != nil {
		return found, err
	}
	if found.Total == nil {
		return found, fmt.Errorf("%s: the reply is no list", action)
	}
	pages := max(found.TotalPages, (*found.Total+pageSize-1)/pageSize)
	found.hasNext = len(found.Items) > 0 && number(index) < pages
	return found, nil
}
