# Rails has this built in since 7.1.
class HealthController < ActionController::Base
  def show
    head :ok
  end
end
