#pragma once

#include <functional>
#include <mutex>
#include <string>
#include <string_view>

namespace stepd::contained {

/// What a process or a call prints, made into lines. Any thread.
class PrintLog final {
 public:
  using OnLine = std::function<void(std::string_view line)>;
  explicit PrintLog(OnLine on_line) : on_line_(std::move(on_line)) {}

  /// Reads what there is, but no more than leaves time for others. False: nothing more will come.
  [[nodiscard]] bool take_from(int descriptor);
  void take(std::string_view bytes);
  /// Nothing more comes: the last line may have no end.
  void finish();
  /// What comes is another job's, which is to see nothing of this.
  void begin_anew();
  /// The end of all it has printed since.
  [[nodiscard]] std::string last() const;

 private:
  const OnLine on_line_;
  std::mutex reading_;        // one reader at a time, so that lines stay whole and in order
  mutable std::mutex mutex_;  // guards what follows
  std::string line_;          // that has not ended
  std::string last_;
};

}  // namespace stepd::contained
