package agekey

import (
	"errors"
	"strings"

	"filippo.io/age"
	"filippo.io/age/armor"
)

// CheckRecipient returns an error unless text is an age public key. The error never repeats the text.
func CheckRecipient(text string) error {
	_, err := parseRecipient(text)
	return err
}

func parseRecipient(text string) (age.Recipient, error) {
	//lint:ignore SA1019 Existing repositories have such recipients.
	if r, err := age.ParseX25519Recipient(text); err == nil {
		return r, nil
	}
	if r, err := age.ParseHybridRecipient(text); err == nil {
		return r, nil
	}
	if strings.Contains(text, secretPrefix) {
		return nil, errors.New("this is a private key: use the public key, which begins with age1")
	}
	return nil, errors.New("not an age public key, which begins with age1")
}

// ShortRecipient abbreviates a post-quantum recipient, which has about 2000 characters. It returns others unchanged.
func ShortRecipient(recipient string) string {
	const shown = 62 // the length of a classic recipient
	if len(recipient) <= shown {
		return recipient
	}
	return recipient[:shown] + "…"
}

// unlabeled hides a recipient's labels. Otherwise age would refuse to mix classic and post-quantum recipients, which a
// rotation from one kind to the other needs.
type unlabeled struct{ age.Recipient }

// Wrap returns a small value, such as a data key, as an armored age file for a recipient.
func Wrap(value []byte, recipient string) (string, error) {
	r, err := parseRecipient(recipient)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	armored := armor.NewWriter(&text)
	w, err := age.Encrypt(armored, r)
	if err != nil {
		return "", err
	}
	_, err = w.Write(value)
	err = errors.Join(err, w.Close(), armored.Close())
	return text.String(), err
}
