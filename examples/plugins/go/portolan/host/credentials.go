package host

import "portolan/internal/abi"

// Part is a piece of a text that the daemon puts together, so that the plugin never sees a credential.
type Part struct {
	_         abi.Variant
	text      *string
	bytes     *[]byte
	secret    *secret
	basicPair *struct{ user, password Word }
}

type secret struct {
	name     string
	encoding Encoding
}

// Text is a part that is sent as it is.
func Text(text string) Part { return Part{text: &text} }

// Bytes is a part that need not be UTF-8.
func Bytes(bytes []byte) Part { return Part{bytes: &bytes} }

// Secret is the value of the credential of this name.
func Secret(name string, encoding Encoding) Part { return Part{secret: &secret{name, encoding}} }

// BasicPair is user:password in base64, as it follows "Basic " in a header.
func BasicPair(user, password Word) Part {
	return Part{basicPair: &struct{ user, password Word }{user, password}}
}

// Word is a user name or a password.
type Word struct {
	IsCredential bool // Whether Text is the name of a credential, which stands for its value.
	Text         string
}

// Encoding is how a value is written.
type Encoding uint8

const (
	Raw       Encoding = iota
	Base64             // With padding.
	Base64URL          // Without padding.
	Hex                // In lower case.
	JSON               // For the inside of a JSON string.
	Form               // For a query or a form.
)

// Hash is a hash function. MD5 has functions of its own: MD5 and HMACMD5.
type Hash uint8

const (
	SHA1 Hash = iota
	SHA256
	SHA384
	SHA512
)

// Algorithm is a kind of signature, as in JSON Web Signatures.
type Algorithm uint8

const (
	RS256 Algorithm = iota
	RS512
	PS256
	ES256
	ES384
	Ed25519
)

// HMACStep is one HMAC of a chain.
type HMACStep struct {
	Message  []Part
	Encoding Encoding // How the HMAC is written before it becomes the next key, or the result.
}

// Credentials returns the names of the binding's credentials, and of its tokens that have not expired.
func Credentials() []string {
	return abi.Call[[]string](credentialsNames)
}

// Forget drops a token that the service no longer accepts.
func Forget(token string) {
	abi.Call[struct{}](credentialsForget, token)
}

// HMAC computes one to eight HMACs, of which each is the key of the next. Its credentials need the use "hmac".
func HMAC(hash Hash, key []Part, steps ...HMACStep) ([]byte, error) {
	return try[[]byte](credentialsHMAC, hash, key, steps)
}

// Digest computes a plain hash. Its credentials need the use "digest".
func Digest(hash Hash, message ...Part) ([]byte, error) {
	return try[[]byte](credentialsDigest, hash, message)
}

// MD5 is Digest with MD5.
func MD5(message ...Part) ([]byte, error) {
	return try[[]byte](credentialsMD5, message)
}

// HMACMD5 is HMAC with MD5. A credential after more than 32 bytes of a key or a message needs the use "digest", too.
func HMACMD5(key []Part, steps ...HMACStep) ([]byte, error) {
	return try[[]byte](credentialsHMACMD5, key, steps)
}

// Sign signs data with a credential that is a private key in PEM, and has the use "sign".
func Sign(credential string, algorithm Algorithm, data []byte) ([]byte, error) {
	return try[[]byte](credentialsSign, credential, algorithm, data)
}
