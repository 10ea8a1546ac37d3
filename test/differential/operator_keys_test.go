package differential

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

// issuer makes JWTs and credentials as nsc does. The operator signs accounts with a signing key.
type issuer struct {
	t      *testing.T
	token  string
	signer nkeys.KeyPair
	system *issuedAccount
}

type issuedAccount struct {
	*jwt.AccountClaims
	issuer *issuer
	key    nkeys.KeyPair
}

func (o *issuer) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *issuer) newKey(create func() (nkeys.KeyPair, error)) (nkeys.KeyPair, string) {
	key, err := create()
	o.must(err)
	public, err := key.PublicKey()
	o.must(err)
	return key, public
}

func newIssuer(t *testing.T) *issuer {
	o := &issuer{t: t}
	key, public := o.newKey(nkeys.CreateOperator)
	claims := jwt.NewOperatorClaims(public)
	o.signer, public = o.newKey(nkeys.CreateOperator)
	o.system = o.account("SYS")
	o.system.Exports.Add(&jwt.Export{Subject: "$SYS.REQ.ACCOUNT.*.*", Type: jwt.Service, ResponseType: jwt.ResponseTypeStream, AccountTokenPosition: 4})
	claims.Name, claims.SystemAccount, claims.SigningKeys = "O", o.system.Subject, jwt.StringList{public}
	var err error
	o.token, err = claims.Encode(key)
	o.must(err)
	return o
}

func (o *issuer) account(name string) *issuedAccount {
	key, public := o.newKey(nkeys.CreateAccount)
	a := &issuedAccount{jwt.NewAccountClaims(public), o, key}
	a.Name = name
	return a
}

var noJetStreamLimits = jwt.JetStreamLimits{MemoryStorage: -1, DiskStorage: -1, Streams: -1, Consumer: -1}

func (o *issuer) jetStreamAccount(name string) *issuedAccount {
	a := o.account(name)
	a.Limits.JetStreamLimits = noJetStreamLimits
	return a
}

// sign returns the account's JWT. Each differs from the one before, even within a second.
func (a *issuedAccount) sign() string {
	a.Description += "."
	token, err := a.Encode(a.issuer.signer)
	a.issuer.must(err)
	return token
}

// user returns the public key and the credentials file of a new user. A signing key signs a scoped user.
func (a *issuedAccount) user(signingKey nkeys.KeyPair) (public, file string) {
	o := a.issuer
	key, public := o.newKey(nkeys.CreateUser)
	claims, signer := jwt.NewUserClaims(public), a.key
	if signingKey != nil {
		claims.SetScoped(true)
		claims.IssuerAccount, signer = a.Subject, signingKey
	}
	token, err := claims.Encode(signer)
	o.must(err)
	seed, _ := key.Seed()
	text, err := jwt.FormatUserConfig(token, seed)
	o.must(err)
	file = filepath.Join(o.t.TempDir(), "user.creds")
	o.must(os.WriteFile(file, text, 0o600))
	return public, file
}

func (a *issuedAccount) login() nats.Option {
	_, file := a.user(nil)
	return nats.UserCredentials(file)
}

const (
	fullResolver   = "{ type: full, dir: 'STORE/jwt', allow_delete: true, interval: '2m', timeout: '1.9s' }"
	memoryResolver = "MEMORY"
)

// settings returns what `nsc generate config` writes.
func (o *issuer) settings(resolver string, preloaded ...*issuedAccount) string {
	text := fmt.Sprintf("operator: %s\nsystem_account: %s\nresolver: %s\nresolver_preload: {\n", o.token, o.system.Subject, resolver)
	for _, a := range append(preloaded, o.system) {
		text += fmt.Sprintf("  %s: %s,\n", a.Subject, a.sign())
	}
	return text + "}\n"
}

// tell sends a request to the resolvers, and waits for the responses of so many servers.
func (o *issuer) tell(sys *guest, servers int, subject, token string) {
	o.t.Helper()
	sub, err := sys.SubscribeSync(nats.NewInbox())
	o.must(err)
	defer sub.Unsubscribe()
	o.must(sys.PublishRequest(subject, sub.Subject, []byte(token)))
	for range servers {
		m, err := sub.NextMsg(10 * time.Second)
		o.must(err)
		var response server.ServerAPIClaimUpdateResponse
		if o.must(json.Unmarshal(m.Data, &response)); response.Error != nil {
			o.t.Fatal(response.Error.Description)
		}
	}
}

func (a *issuedAccount) push(sys *guest, servers int) {
	a.issuer.t.Helper()
	a.issuer.tell(sys, servers, "$SYS.REQ.CLAIMS.UPDATE", a.sign())
}

func (a *issuedAccount) delete(sys *guest, servers int) {
	o := a.issuer
	public, _ := o.signer.PublicKey()
	claims := jwt.NewGenericClaims(public)
	claims.Data["accounts"] = []string{a.Subject}
	token, err := claims.Encode(o.signer)
	o.must(err)
	o.tell(sys, servers, "$SYS.REQ.CLAIMS.DELETE", token)
}
