#pragma once

#include <boost/json.hpp>
#include <cstddef>
#include <iterator>
#include <map>
#include <optional>
#include <stepd/client/job_filter.hpp>
#include <stepd/client/requests.hpp>
#include <string>
#include <utility>
#include <vector>

namespace stepd::client {

/// A job as a search lists it. `Client::job` reads all of it.
struct JobLine {
  std::string id;            ///< The job's id.
  std::string name;          ///< The job's name.
  std::string key;           ///< The job's key, or an empty text.
  std::string state;         ///< The job's state, such as "parked".
  boost::json::object json;  ///< All fields of the API's schema `JobLine`.
};

namespace detail {

/// Writes each filter that is set as parameters of a query.
class QueryWriter {
 public:
  void operator()(const char* name, const std::string& value) {
    if (!value.empty()) text_ += std::string("&") + name + "=" + encoded(value);
  }
  void operator()(const char* name, const std::optional<bool>& value) {
    if (value) (*this)(name, std::string(*value ? "true" : "false"));
  }
  void operator()(const char* name, bool value) {
    if (value) (*this)(name, std::string("true"));
  }
  void operator()(const char* name, const SearchTime& time) { (*this)(name, time.text()); }
  void operator()(const char* name, const std::vector<std::string>& values) {
    for (const std::string& value : values) (*this)(name, value);
  }
  void operator()(const char* /*name*/, const std::map<std::string, std::string>& tags) {
    for (const auto& [tag, value] : tags) (*this)("tag", std::string(tag).append("=") + value);
  }

  [[nodiscard]] const std::string& text() const { return text_; }

 private:
  std::string text_;
};

}  // namespace detail

/// The jobs that a search finds, newest first. It fetches pages while one thread iterates over it,
/// once. Its client must outlive it.
class JobSearch {
 public:
  /// An input iterator. Incrementing it can throw what any request throws.
  class Iterator {
   public:
    using iterator_category = std::input_iterator_tag;
    using value_type = JobLine;
    using difference_type = std::ptrdiff_t;
    using pointer = const JobLine*;
    using reference = const JobLine&;

    Iterator() = default;
    explicit Iterator(JobSearch& search) : search_(search.has_job() ? &search : nullptr) {}

    reference operator*() const { return search_->page_[search_->position_]; }
    pointer operator->() const { return &**this; }
    Iterator& operator++() {
      ++search_->position_;
      return *this = Iterator(*search_);
    }
    void operator++(int) { ++*this; }
    bool operator==(const Iterator& other) const { return search_ == other.search_; }
    bool operator!=(const Iterator& other) const { return search_ != other.search_; }

   private:
    JobSearch* search_ = nullptr;  // It is null at the end.
  };

  /// `Client::search` calls this.
  JobSearch(detail::Requests& requests, JobFilter filter) : requests_(&requests) {
    if (!filter.body.value_or(false)) {
      filter.body = false;
      filter.successful_undo = filter.successful_undo.value_or(false);
    }
    detail::QueryWriter query;
    filter.visit(query);
    first_path_ = next_path_ = "/v1/jobs?limit=200" + query.text();
  }

  /// Fetches the first page. Incrementing the iterator can throw what any request throws.
  [[nodiscard]] Iterator begin() { return Iterator(*this); }
  /// The position after the last job.
  [[nodiscard]] static Iterator end() { return {}; }

 private:
  /// Fetches pages until there is a job at `position_`. A page can be empty before the last.
  bool has_job() {
    while (position_ == page_.size() && !next_path_.empty()) {
      boost::json::object answer = requests_->get(next_path_);
      page_.clear();
      position_ = 0;
      for (boost::json::value& entry : answer.at("jobs").as_array()) {
        boost::json::object& job = entry.as_object();
        page_.push_back({detail::text_at(job, "id"), detail::text_at(job, "name"),
                         detail::text_at(job, "key"), detail::text_at(job, "state"), job});
      }
      const std::string next = detail::text_at(answer, "next");
      next_path_ = next.empty() ? "" : first_path_ + "&before=" + detail::encoded(next);
    }
    return position_ < page_.size();
  }

  detail::Requests* requests_;
  std::string first_path_;
  std::string next_path_;  // It is empty after the last page.
  std::vector<JobLine> page_;
  std::size_t position_ = 0;
};

}  // namespace stepd::client
