package env

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// refusalPause is the shortest time between two log lines about refused requests.
const refusalPause = int64(5 * time.Second)

// LogRefusal logs why a user's request was refused, unless it has just logged another. An ack gets no response, so only
// the log shows its refusal.
func (e *Env) LogRefusal(why error) {
	if now := e.Node.Now(); now >= e.nextRefusal {
		e.nextRefusal = now + refusalPause
		e.Logger.Warn("refused a request", "error", why)
	}
}

// Forbidden logs a refusal, and returns it as an error of the API.
func (e *Env) Forbidden(why error) *server.ApiError {
	const forbidden = 403
	e.LogRefusal(why)
	return &server.ApiError{Code: forbidden, ErrCode: uint16(server.JSBadRequestErr), Description: why.Error()}
}

// SendForbidden logs a refusal, and sends it as a status.
func (e *Env) SendForbidden(to []byte, why error) {
	e.LogRefusal(why)
	if len(to) > 0 {
		e.SendStatus(to, wire.Status("403 "+why.Error()))
	}
}
