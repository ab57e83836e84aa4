package adminapi

import (
	"context"
	"encoding/json"
	"net/http"
)

// Message is an encoded authorization failure message from an error response of EC2.
type Message struct {
	Encoded string `json:"encodedMessage"`
}

func (h *handler) decodeMessage(r *http.Request) (any, error) {
	var m Message
	if err := readJSON(r, &m); err != nil {
		return nil, err
	}
	text, err := h.IAM.OpenMessage(m.Encoded)
	return json.RawMessage(text), err
}

// DecodeMessage returns the content of an encoded authorization failure message.
func (c *Client) DecodeMessage(ctx context.Context, message string) (text json.RawMessage, err error) {
	return text, c.call(ctx, http.MethodPost, "authorization-messages", Message{message}, &text)
}
