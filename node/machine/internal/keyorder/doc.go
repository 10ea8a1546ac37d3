// Package keyorder holds the state with which one consumer keeps the messages of each key in order.
//
// A message holds its key from its first delivery until the caller releases it. The consumer's cursor passes
// the later messages of that key, which then wait. They are not listed. A key has only their number, and a
// sequence from which on all of its messages below the cursor wait. So the state grows with the keys that
// are held, and not with the messages behind them.
//
// When a key's first waiting message is delivered or removed, the next one has to be found in the stream's
// index. Search does that for many keys in one pass, and in bounded steps. Its progress is replicated state.
// Nothing here depends on subject IDs or on the layout of the index, which may differ between members.
package keyorder
