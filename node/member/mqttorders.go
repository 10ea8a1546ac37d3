package member

import "errors"

// DeleteMQTTSession is broker.Broker.DeleteSession for an account, as the machine names it. Any member takes the order.
// After an error, nothing was ordered.
func (m *Member) DeleteMQTTSession(account, clientID string, done func(error)) error {
	s := m.session
	if !s.Running() {
		return errBetweenStores
	}
	b := s.brokers.byAccount[account]
	if b == nil {
		return errors.New("this node does not serve the session's account; add the account again, or move its streams with `holdfast move`")
	}
	if b.Activate() {
		s.brokers.active = append(s.brokers.active, b)
	}
	b.DeleteSession(clientID, done)
	return nil
}
