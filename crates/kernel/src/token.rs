//! Sealed tokens: authenticated bytes that go to clients as base64url (RFC 4648, section 5, no padding). One buffer
//! holds
//!
//! ```text
//! what the token is bound to │ version (1) │ key id (4) │ … │ mac (16)
//!                            ^ start                        ^ end
//! ```
//!
//! and the mac covers everything before it. The server decides what a token means and what it is bound to.

use crate::digest::{self, DIGEST_BYTES, MAC_KEY_BYTES};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use smallvec::SmallVec;

/// Bytes of the name of a key, within a token and before the key.
pub const KEY_ID_BYTES: usize = 4;

/// Bytes of a named key: its name and the key itself.
pub const TOKEN_KEY_BYTES: usize = KEY_ID_BYTES + MAC_KEY_BYTES;

/// Before the name of the key.
const VERSION_BYTES: usize = 1;

/// Texts up to this length are opened without an allocation.
const SHORT_TEXT_BYTES: usize = 512;

/// Seals the token in `buffer[start..end]` with the first of `keys`. Writes the key id after the version, the mac at
/// `end`, and the text after that. Returns the text's length, or `None` if there is no key or the buffer is too small.
pub fn seal(keys: &[u8], buffer: &mut [u8], start: usize, end: usize) -> Option<usize> {
    let (id, key) = keys.first_chunk::<TOKEN_KEY_BYTES>()?.split_at(KEY_ID_BYTES);
    let id_at = start.checked_add(VERSION_BYTES)?;
    if end < id_at.checked_add(KEY_ID_BYTES)? {
        return None;
    }
    buffer.get_mut(id_at..id_at + KEY_ID_BYTES)?.copy_from_slice(id);
    let text_at = end.checked_add(DIGEST_BYTES)?;
    let mac = digest::mac(key.try_into().ok()?, buffer.get(..end)?);
    buffer.get_mut(end..text_at)?.copy_from_slice(&mac);
    let (bytes, target) = buffer.split_at_mut(text_at);
    URL_SAFE_NO_PAD.encode_slice(&bytes[start..], target).ok()
}

/// Decodes the text in `buffer[start..start + text_bytes]` in place. Returns the offset of its mac, or `None` if the
/// text is not canonical, was sealed with none of `keys`, or is bound to other bytes than those before it.
pub fn open(keys: &[u8], buffer: &mut [u8], start: usize, text_bytes: usize) -> Option<usize> {
    let text = buffer.get_mut(start..start.checked_add(text_bytes)?)?;
    // The crate cannot decode in place.
    let copy = SmallVec::<u8, SHORT_TEXT_BYTES>::from(&*text);
    let length = URL_SAFE_NO_PAD.decode_slice(&copy, text).ok()?;
    let mac_at = start + length.checked_sub(DIGEST_BYTES)?;
    let id_at = start + VERSION_BYTES;
    let id = buffer.get(id_at..mac_at)?.get(..KEY_ID_BYTES)?;
    let named = keys.as_chunks::<TOKEN_KEY_BYTES>().0.iter().find(|key| &key[..KEY_ID_BYTES] == id)?;
    let key = named[KEY_ID_BYTES..].try_into().ok()?;
    let (sealed, rest) = buffer.split_at(mac_at);
    digest::mac_matches(key, sealed, rest.get(..DIGEST_BYTES)?).then_some(mac_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [[u8; TOKEN_KEY_BYTES]; 2] = [[1; TOKEN_KEY_BYTES], [2; TOKEN_KEY_BYTES]];

    /// Sealed behind `bound`: the buffer and where the text is in it.
    fn sealed(keys: &[u8], bound: &[u8]) -> Vec<u8> {
        let mut buffer = [bound, &[9, 0, 0, 0, 0, 7, 7], &[0; 100]].concat();
        let end = bound.len() + 7;
        let length = seal(keys, &mut buffer, bound.len(), end).expect("it fits");
        buffer[end + DIGEST_BYTES..][..length].to_vec()
    }

    fn opened(keys: &[u8], bound: &[u8], text: &[u8]) -> Option<Vec<u8>> {
        let mut buffer = [bound, text].concat();
        let end = open(keys, &mut buffer, bound.len(), text.len())?;
        Some(buffer[bound.len()..end].to_vec())
    }

    #[test]
    fn a_token_opens_with_any_of_the_keys_and_only_behind_what_it_was_bound_to() {
        let [one, two] = KEYS;
        let text = sealed(&one, b"here");
        assert_eq!(opened(&[two, one].concat(), b"here", &text), Some(vec![9, 1, 1, 1, 1, 7, 7]));
        assert_eq!(opened(&two, b"here", &text), None);
        assert_eq!(opened(&[], b"here", &text), None);
        assert_eq!(opened(&one, b"there", &text), None);
        for length in 0..text.len() {
            assert_eq!(opened(&one, b"here", &text[..length]), None);
        }
    }

    #[test]
    fn only_the_canonical_text_opens() {
        // 23 bytes: the last character has two spare bits.
        let text = sealed(&KEYS[0], b"");
        let (last, rest) = text.split_last().expect("it is not empty");
        assert!(opened(&KEYS[0], b"", &text).is_some());
        for other in (0..=u8::MAX).filter(|other| other != last) {
            assert_eq!(opened(&KEYS[0], b"", &[rest, &[other]].concat()), None);
        }
        for more in [b"=", b"\n", b" "] {
            assert_eq!(opened(&KEYS[0], b"", &[&text[..], more].concat()), None);
        }
    }

    #[test]
    fn tokens_of_every_length_open_and_use_the_url_alphabet() {
        for end in VERSION_BYTES + KEY_ID_BYTES..2 * SHORT_TEXT_BYTES {
            let mut buffer = vec![0xfb; 3 * end + 64];
            let length = seal(&KEYS[0], &mut buffer, 0, end).expect("it fits");
            let text = &buffer[end + DIGEST_BYTES..][..length];
            assert!(text.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte)));
            assert_eq!(opened(&KEYS[0], b"", text).as_deref(), Some(&buffer[..end]));
        }
    }

    #[test]
    fn what_does_not_fit_is_refused() {
        let mut buffer = [0; 40];
        assert_eq!(seal(&KEYS[0], &mut buffer, 0, 7), None);
        assert_eq!(seal(&KEYS[0], &mut buffer, 0, 4), None);
        assert_eq!(seal(&KEYS[0], &mut buffer, usize::MAX, 7), None);
        assert_eq!(seal(&KEYS[0][1..], &mut buffer, 0, 5), None);
        assert_eq!(open(&KEYS[0], &mut buffer, 0, 41), None);
        assert_eq!(open(&KEYS[0], &mut buffer, usize::MAX, 1), None);
    }
}
