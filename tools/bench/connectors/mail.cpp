#include <curl/curl.h>

#include "tools/bench/connectors/bare.hpp"

namespace stepd::bench {
namespace {

void send_one(CURL* session, const std::string& text) {
  const std::string id = "Message-ID: <" + fresh_key() + "@bench.test>";
  curl_slist* headers = nullptr;
  for (const char* line :
       {"From: a@bench.test", "To: b@bench.test", "Subject: bench", id.c_str()}) {
    headers = curl_slist_append(headers, line);
  }
  curl_mime* const mime = curl_mime_init(session);
  curl_mimepart* const part = curl_mime_addpart(mime);
  curl_mime_data(part, text.data(), text.size());
  curl_mime_encoder(part, "quoted-printable");
  curl_easy_setopt(session, CURLOPT_HTTPHEADER, headers);
  curl_easy_setopt(session, CURLOPT_MIMEPOST, mime);
  const CURLcode ended = curl_easy_perform(session);
  demand(ended == CURLE_OK, curl_easy_strerror(ended));
  curl_mime_free(mime);
  curl_slist_free_all(headers);
}

}  // namespace

void send_mails(Load& load) {
  curl_global_init(CURL_GLOBAL_DEFAULT);
  curl_slist* const recipients = curl_slist_append(nullptr, "b@bench.test");
  side_by_side([&] {
    CURL* const session = curl_easy_init();
    curl_easy_setopt(session, CURLOPT_URL, load.address.c_str());
    curl_easy_setopt(session, CURLOPT_PROXY, "");
    curl_easy_setopt(session, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(session, CURLOPT_MAIL_FROM, "a@bench.test");
    curl_easy_setopt(session, CURLOPT_MAIL_RCPT, recipients);
    while (load.begin_call()) send_one(session, load.body);
    curl_easy_cleanup(session);
  });
  curl_slist_free_all(recipients);
}

}  // namespace stepd::bench
